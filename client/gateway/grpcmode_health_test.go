package gateway

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// playIdleGRPCMode begins when the members have last been checked for the start.
func playIdleGRPCMode(t *testing.T, tell func(*story)) {
	play(t, Config{Endpoints: three, GRPC: &GRPCConfig{}}, "", func(s *story) {
		s.Cleanup(func() { time.Sleep(time.Second) }) // The picker releases its connections within a second.
		time.Sleep(5 * time.Second)
		tell(s)
	})
}

func TestHealthPageOfAnIdleGatewayIsCurrent(t *testing.T) {
	playIdleGRPCMode(t, func(s *story) {
		s.Set(func() { s.Members[2].CutOff = true })
		if page := s.healthPage(); !strings.HasPrefix(page, "200") || !strings.Contains(page, three[2]+" suspect") {
			s.Errorf("c is cut off, but /health says %s", page)
		}
	})
}

// A program that embeds the gateway may serve the default registry itself.
func TestMetricsOfAnIdleGatewayAreCurrent(t *testing.T) {
	playIdleGRPCMode(t, func(s *story) {
		s.Set(func() { s.Members[2].CutOff = true })
		page := httptest.NewRecorder()
		promhttp.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if want := `quorumwise_gateway_members{endpoint="` + three[2] + `",state="suspect"} 1`; !strings.Contains(page.Body.String(), want) {
			s.Errorf("the metrics lack %s", want)
		}
	})
}

func TestHealthPageOfAnIdleGatewayOutlastsAnElection(t *testing.T) {
	playIdleGRPCMode(t, func(s *story) {
		s.Set(func() { s.Members[0].CutOff, s.Members[1].CutOff, s.Members[2].CutOff = true, true, true })
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{time.Second, "200"}, {5 * time.Second, "503"}} {
			time.Sleep(step.after)
			asked := time.Now()
			if page := s.healthPage(); !strings.HasPrefix(page, step.want) || time.Since(asked) > 0 {
				s.Errorf("after %v /health says %s, want %s at once", time.Since(asked), page, step.want)
			}
		}
	})
}
