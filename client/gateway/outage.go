package gateway

import (
	"context"

	"google.golang.org/grpc/connectivity"
)

// When all members are down, a direct client loses its connection, and its new calls wait for another. Clients are written
// for that: Dubbo lists its providers again only after its channel has failed, and jetcd 0.7.3 can miss the error of a stream
// that is refused at once. So when the picker begins to fail streams for lack of a member, the gateway looks crashed too:
//
//   - Its gRPC connections get a GOAWAY. What is waiting on them goes on waiting, such as a write, a lock or a watch of
//     clientv3, and a connection closes when the last of those has ended.
//   - New gRPC connections are closed before their handshake is complete, so their clients back off.
//
// Connections that carry HTTP are served as always, because each of their requests gets its own error.

// followOutages refuses gRPC clients during each outage, until ctx ends.
func (m *grpcMode) followOutages(ctx context.Context) {
	for m.channel.WaitForStateChange(ctx, connectivity.Ready) && ctx.Err() == nil {
		if !m.calls.AwaitOutage(ctx) {
			continue
		}
		m.generations.retire()
		m.calls.EndSpentStreams()
		m.parts.log.Warn("the gateway is connected to no member of etcd, refusing gRPC clients until one is back")
		if !m.awaitConnection(ctx) {
			return
		}
		m.generations.begin()
		m.parts.log.Info("the gateway is connected to a member of etcd, accepting gRPC clients again")
	}
}

// awaitConnection reports false if ctx ends before the channel has reached a member.
func (m *grpcMode) awaitConnection(ctx context.Context) bool {
	for state := m.channel.GetState(); state != connectivity.Ready; state = m.channel.GetState() {
		if !m.channel.WaitForStateChange(ctx, state) {
			return false
		}
	}
	return true
}
