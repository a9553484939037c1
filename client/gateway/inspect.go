package gateway

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"
)

const (
	// briefConnection is the age up to which a TLS connection may have ended because of the member's certificate.
	// The relay cannot read the reason, and some clients verify the name only after the handshake.
	briefConnection = 5 * time.Second
	// inspectInterval limits the handshakes that short-lived clients cause, and is how soon a new certificate is noticed.
	inspectInterval = 5 * time.Second
	// handshakeTimeout is how long a frozen member can delay an inspection.
	handshakeTimeout = 2 * time.Second
	// hostMemory is how long a host counts as dialled after a brief connection to it, and maxHosts how many do.
	hostMemory, maxHosts = 5 * time.Minute, 16
)

// dialledHost is the latest brief connection of a client to one host.
type dialledHost struct {
	host  string
	ended time.Time
}

// requestInspection follows a brief TLS connection. The host is empty if the gateway was its TLS client. The caller
// holds g.mu.
func (g *gateway) requestInspection(host string) {
	others := slices.DeleteFunc(g.briefHosts, func(d dialledHost) bool { return d.host == host })
	g.briefHosts = slices.Insert(others[:min(len(others), maxHosts-1)], 0, dialledHost{host, time.Now()})
	select {
	case g.inspection <- struct{}{}:
	default:
	}
}

// inspectCertificates sends a verdict after each request, and goes on while a certificate is bad. Quorum checks cannot
// tell that: they keep their connections beyond an expiry, and dial another name than the clients.
func (g *gateway) inspectCertificates(ctx context.Context, verdicts chan<- badCertificates) {
	var bad badCertificates
	for {
		if len(bad) == 0 {
			select {
			case <-g.inspection:
			case <-ctx.Done():
				return
			}
		}
		certificates := g.fetchCertificates(ctx)
		bad = judgeCertificates(time.Now(), certificates, g.dialledHosts())
		select {
		case verdicts <- bad:
		case <-ctx.Done():
		}
		select {
		case <-time.After(inspectInterval):
		case <-ctx.Done():
			return
		}
	}
}

// dialledHosts returns the hosts of the brief connections that are recent, or whose clients have connected since.
func (g *gateway) dialledHosts() (hosts []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	connected := make(map[string]bool)
	for r := range g.relays {
		connected[r.dialledHost()] = true
	}
	for _, d := range g.briefHosts {
		if connected[d.host] || time.Since(d.ended) < hostMemory {
			hosts = append(hosts, d.host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// fetchCertificates leaves out the members that present none.
func (g *gateway) fetchCertificates(ctx context.Context) []certificate {
	g.mu.Lock()
	members := g.view.members
	g.mu.Unlock()
	all := make([]certificate, len(members))
	var fetching sync.WaitGroup
	for i, m := range members {
		fetching.Go(func() { all[i] = g.fetchCertificate(ctx, m.Endpoint) })
	}
	fetching.Wait()
	return slices.DeleteFunc(all, func(c certificate) bool { return c.leaf == nil })
}

// fetchCertificate connects as the quorum checks do, so that etcd logs no refusal where those work.
func (g *gateway) fetchCertificate(ctx context.Context, endpoint string) certificate {
	conn, err := g.dialWithTimeout(ctx, endpoint)
	if err != nil {
		return certificate{}
	}
	defer conn.Close()
	client := g.Credentials
	if client.Info().SecurityProtocol != "tls" {
		client = credentials.NewTLS(nil) // Like "etcd gateway", the relay can run without the files for TLS.
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	_, auth, err := client.ClientHandshake(ctx, g.serverName(endpoint), conn)
	if rejected, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return certificate{endpoint: endpoint, leaf: rejected.UnverifiedCertificates[0]}
	}
	if accepted, ok := auth.(credentials.TLSInfo); ok {
		return certificate{endpoint: endpoint, leaf: accepted.State.PeerCertificates[0], verified: true}
	}
	return certificate{}
}

// serverName returns the name that the gateway itself expects in the certificate of a member.
func (g *gateway) serverName(endpoint string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return hostOf(cmp.Or(g.serverNames[endpoint], endpoint))
}
