package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// profileLength yields a few hundred samples. The gateway takes only whole seconds.
const profileLength = 5 * time.Second

var notInFileNames = regexp.MustCompile(`[^a-z0-9]+`)

// writeProfiles gives the library and each gateway a further turn, so that profiling does not affect the table.
func (a featureApp) writeProfiles(settings []turnSetting) error {
	if a.ProfileDir == "" {
		return nil
	}
	for _, s := range settings {
		if s.route.Name != libraryRoute && s.route.Pprof == "" {
			continue
		}
		name := notInFileNames.ReplaceAllString(strings.ToLower(fmt.Sprint(features[a.Feature], " ", s.route.Name)), "-")
		file, err := os.Create(filepath.Join(a.ProfileDir, name+".pprof"))
		if err != nil {
			return err
		}
		measure := profileOfCaller(file)
		if s.route.Pprof != "" {
			measure = profileOfGateway(file, s.route.Pprof)
		}
		_, err = a.takeTurn(s, profileLength, measure)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

func profileOfCaller(out io.Writer) turnMeter {
	return func(length time.Duration, concurrent int, call caller) (pace, error) {
		if err := pprof.StartCPUProfile(out); err != nil {
			return pace{}, err
		}
		defer pprof.StopCPUProfile()
		return measureTurn(length, concurrent, call)
	}
}

func profileOfGateway(out io.Writer, address string) turnMeter {
	return func(length time.Duration, concurrent int, call caller) (pace, error) {
		var download errgroup.Group
		download.Go(func() error { return downloadProfile(out, address, length) })
		got, err := measureTurn(length, concurrent, call)
		return got, cmp.Or(err, download.Wait())
	}
}

func downloadProfile(out io.Writer, address string, length time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), length+time.Minute)
	defer cancel()
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", address, length.Seconds())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, response.Status)
	}
	_, err = io.Copy(out, response.Body)
	return err
}
