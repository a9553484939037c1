package endpoint

import "google.golang.org/grpc/credentials"

// ServerCredentials returns creds.
//
// Deprecated: Pass creds to grpc.Creds directly. This module requires a version of gRPC whose server needs no
// protection from a client that ends a request twice.
func ServerCredentials(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return creds
}
