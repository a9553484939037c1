package gateway

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"time"
)

// seriesOf returns the lines of the metrics page whose label matches the pattern.
func seriesOf(g *gateway, endpoint string) []string {
	page := httptest.NewRecorder()
	g.metricsHandler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return regexp.MustCompile(`.*endpoint="`+endpoint+`".*`).FindAllString(page.Body.String(), -1)
}

func TestSeriesEndWithTheirMemberAndWithTheGateway(t *testing.T) {
	var stopped *gateway
	play(t, Config{Endpoints: three[:1], Cluster: true}, "", func(s *story) {
		stopped = s.gateway
		time.Sleep(time.Second)
		s.Set(func() { s.Members[0].Lost = true })
		s.Elect(s.Members[1])
		time.Sleep(5 * time.Second)
		s.connects()
		leaving := s.Members[s.at()[0]-'a']
		if series := seriesOf(s.gateway, leaving.Address); len(series) != 3 {
			t.Errorf("got %q, want the member's state, connections and disconnects", series)
		}
		s.Set(func() { leaving.Removed = true })
		s.after(time.Minute, "the member has been removed", "")
		if series := seriesOf(s.gateway, leaving.Address); len(series) > 0 {
			t.Errorf("%q outlive their member", series)
		}
		if series := seriesOf(s.gateway, ""); len(series) != 1 {
			t.Errorf("got %q, want the closed connection to count without its endpoint", series)
		}
	})
	if series := seriesOf(stopped, `10\.0\.0\.\d:2379`); len(series) > 0 {
		t.Errorf("%q outlive their gateway", series)
	}
}
