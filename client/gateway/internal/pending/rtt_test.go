package pending

import (
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// connFrom is a connection whose RTT no kernel knows.
type connFrom struct {
	net.Conn
	ip string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip)} }

func TestStopWaitsLongerOnlyForADistantClient(t *testing.T) {
	for ip, want := range map[string]time.Duration{"127.0.0.1": arrivalWait, "192.0.2.1": maxRemoteWait} {
		synctest.Test(t, func(t *testing.T) {
			w, began := New(), time.Now()
			w.AllowForDistance(connFrom{ip: ip})
			if w.Finish(t.Context()); (time.Since(began) - want).Abs() > pollInterval {
				t.Errorf("with a client at %s the stop took %v, want %v", ip, time.Since(began), want)
			}
		})
	}
}

func TestLinuxReportsTheRTT(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conn, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	rtt, known := kernelRTT(conn)
	if isPlausible := known && rtt > 0 && rtt < maxRemoteWait; isPlausible != (runtime.GOOS == "linux") {
		t.Errorf("got %v, %t on %s", rtt, known, runtime.GOOS)
	}
}
