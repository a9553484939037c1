package endpoint

import (
	"net"

	"google.golang.org/grpc/credentials"
)

// ServerCredentials returns creds as the gRPC servers of the shim and the gateway use them. With those, a client that ends a
// request twice cannot crash the process, as it otherwise can before gRPC 1.85.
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
