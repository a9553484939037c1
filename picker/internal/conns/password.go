package conns

import (
	"google.golang.org/grpc/resolver"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// withoutPassword is applied to each address as it enters the policy. The logs, errors, health reports and metrics all show
// addresses, and so do the errors of gRPC and of the dialer, which we could not filter.
func withoutPassword(address resolver.Address) resolver.Address {
	if cleaned := endpoint.WithoutPassword(address.Addr); cleaned != address.Addr {
		address.Addr = cleaned
		address.ServerName = cleaned // It is derived from the same text, and can be a part of the password.
	}
	return address
}
