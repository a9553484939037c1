package relay

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quorumwise/quorumwise/e2e/fakemember"
	"github.com/quorumwise/quorumwise/prober"
)

// A request on a new or shared connection could reach another member, which may not have the client's last write yet.
func TestEachHTTPClientKeepsItsOwnConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The member answers with the number of the connection that carries the request.
		type numberKey struct{}
		var accepted atomic.Int32
		member := &http.Server{
			ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
				return context.WithValue(ctx, numberKey{}, strconv.Itoa(int(accepted.Add(1))))
			},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, r.Context().Value(numberKey{}).(string))
			}),
		}
		lis := fakemember.Listen()
		go member.Serve(lis)
		defer member.Close()

		r := New(Config{MaxConnections: 2, Dial: func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }})
		r.SetView(View{Members: []prober.Member{{Endpoint: "a:2379", State: prober.Healthy}}})
		first, second := r.NewHTTPClient(), r.NewHTTPClient()
		defer first.Close()
		defer second.Close()
		var got []string
		for _, client := range []*HTTPClient{first, second, first, second} {
			response := httptest.NewRecorder()
			client.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v2/keys/a", nil))
			got = append(got, response.Body.String())
			synctest.Wait() // The connection becomes idle.
		}
		if want := []string{"1", "2", "1", "2"}; !slices.Equal(got, want) {
			t.Errorf("the requests of two clients took the connections %v, want %v", got, want)
		}
	})
}
