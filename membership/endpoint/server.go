package endpoint

import (
	"net"

	"google.golang.org/grpc/credentials"
)

// ServerCredentials wraps creds to work around a bug in gRPC before 1.85, whose server can panic if a client sends the
// HTTP/2 flag END_STREAM twice on one stream. The wrapper clears the repeated flag. Pass the result to grpc.Creds, as
// the shim and the gateway do. creds must not be nil: use insecure.NewCredentials for plain text.
func ServerCredentials(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return serverCredentials{creds}
}

type serverCredentials struct {
	credentials.TransportCredentials
}

func (c serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	return newEndOnceConn(conn), info, nil
}

func (c serverCredentials) Clone() credentials.TransportCredentials {
	return serverCredentials{c.TransportCredentials.Clone()}
}
