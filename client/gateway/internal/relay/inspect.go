package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/quorumwise/quorumwise/prober"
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
// holds r.mu.
func (r *Relay) requestInspection(host string) {
	others := slices.DeleteFunc(r.briefHosts, func(d dialledHost) bool { return d.host == host })
	r.briefHosts = slices.Insert(others[:min(len(others), maxHosts-1)], 0, dialledHost{host, time.Now()})
	signal(r.inspection)
}

// inspectCertificates judges the members' certificates after a TLS connection has ended within briefConnection, and goes on
// while one is bad. Inspections are at least inspectInterval apart. New connections try a member with a bad certificate
// last. Quorum checks cannot find such a certificate: they keep their connections beyond an expiry, and dial another name
// than the clients.
//
// Nor can the relay read why a client's handshake has failed. If it blamed the member, one misconfigured client could move
// all others off the leader. So it fetches the certificates itself.
func (r *Relay) inspectCertificates(ctx context.Context) {
	var certificates []certificate
	var bad badCertificates
	for len(bad) > 0 || awaitSignal(ctx, r.inspection) {
		certificates = withLastKnown(r.fetchCertificates(ctx), certificates)
		bad = judgeCertificates(time.Now(), certificates, r.dialledHosts())
		r.mu.Lock()
		r.order.badCertificates = bad
		r.mu.Unlock()
		signal(r.changed)
		if !sleep(ctx, inspectInterval) {
			return
		}
	}
}

// Warnings returns a warning if clients would reject the certificate of a member.
func (r *Relay) Warnings() []prober.Warning {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.order.badCertificates.warnings()
}

// WarningsChanged returns a channel for one receiver, which gets a value when [Relay.Warnings] may have changed.
func (r *Relay) WarningsChanged() <-chan struct{} { return r.changed }

// dialledHosts returns the hosts of the brief connections that are recent, or whose clients have connected since.
func (r *Relay) dialledHosts() (hosts []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	connected := make(map[string]bool)
	for c := range r.connections {
		connected[c.dialledHost()] = true
	}
	for _, d := range r.briefHosts {
		if connected[d.host] || time.Since(d.ended) < hostMemory {
			hosts = append(hosts, d.host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// fetchCertificates returns an entry for every member.
func (r *Relay) fetchCertificates(ctx context.Context) []certificate {
	r.mu.Lock()
	members := r.view.Members
	r.mu.Unlock()
	all := make([]certificate, len(members))
	var fetching sync.WaitGroup
	for i, m := range members {
		fetching.Go(func() { all[i] = r.fetchCertificate(ctx, m.Endpoint) })
	}
	fetching.Wait()
	return all
}

// fetchCertificate connects as the quorum checks do, so that etcd logs no refusal where those work.
func (r *Relay) fetchCertificate(ctx context.Context, endpoint string) certificate {
	conn, err := r.dialWithTimeout(ctx, endpoint)
	if err != nil {
		return certificate{endpoint: endpoint}
	}
	defer conn.Close()
	client := r.config.Credentials
	if client.Info().SecurityProtocol != "tls" {
		client = credentials.NewTLS(nil) // Like "etcd gateway", the relay can run without the files for TLS.
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	_, auth, err := client.ClientHandshake(ctx, r.ServerName(endpoint), conn)
	if rejected, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return certificate{endpoint: endpoint, leaf: rejected.UnverifiedCertificates[0]}
	}
	if accepted, ok := auth.(credentials.TLSInfo); ok {
		return certificate{endpoint: endpoint, leaf: accepted.State.PeerCertificates[0], verified: true}
	}
	return certificate{endpoint: endpoint}
}

// ServerName returns the name that the gateway itself expects in the certificate of a member.
func (r *Relay) ServerName(endpoint string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return hostOf(cmp.Or(r.view.ServerNames[endpoint], endpoint))
}
