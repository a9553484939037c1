package servershim

import (
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// opened returns the addresses that listen opens for a list, in which PORT stands for the port.
func opened(list, port string) (addresses []string, err error) {
	open, err := listen(strings.ReplaceAll(list, "PORT", port), slog.New(slog.DiscardHandler))
	defer open.close()
	for _, lis := range open {
		addresses = append(addresses, strings.ReplaceAll(lis.address.String(), port, "PORT"))
	}
	return addresses, err
}

func TestListenOpensEachAddressOnce(t *testing.T) {
	for list, want := range map[string][]string{
		"":                                   {":"},
		"127.0.0.1:PORT, http://127.0.0.1:0": {"127.0.0.1:PORT", "127.0.0.1:0"},
		"127.0.0.1:PORT,:PORT":               {":PORT"},
		":PORT,127.0.0.1:PORT":               {":PORT"},
		"127.0.0.1:PORT,:0":                  {"127.0.0.1:PORT", ":0"},
	} {
		if got, err := opened(list, testport.Free(t)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v; want %q", list, got, err, want)
		}
	}
}

func TestOnlyTheFirstAddressIsRequired(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs a second loopback address")
	}
	port := testport.Free(t)
	occupant, err := net.Listen("tcp", "127.0.0.2:"+port)
	if err != nil {
		t.Fatal(err)
	}
	defer occupant.Close()
	for _, list := range []string{"127.0.0.1:PORT,127.0.0.2:PORT", "127.0.0.1:PORT,:PORT"} {
		if got, err := opened(list, port); err != nil || !slices.Equal(got, []string{"127.0.0.1:PORT"}) {
			t.Errorf("%q: got %q, %v", list, got, err)
		}
	}
	if got, err := opened("127.0.0.2:PORT,127.0.0.1:PORT", port); err == nil {
		t.Errorf("without the first address, %q is opened", got)
	}
}

func TestMalformedListenAddressIsNamed(t *testing.T) {
	for list, want := range map[string]string{
		"127.0.0.1:0,a": `"a"`, "127.0.0.1:0,": `""`, "127.0.0.1:0,a:99999": `"a:99999"`, "http://127.0.0.1:0": `"http://127.0.0.1:0"`,
	} {
		if _, err := opened(list, "1"); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want an error about %s", list, err, want)
		}
	}
}
