package login

import (
	"fmt"
	"reflect"
	"sync/atomic"
	"unsafe"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

// Path identifies how a channel connects: its dialer and its TLS settings. Only channels with equal paths share a login,
// a prober or a discovery, because through another dialer the same address can lead to another cluster.
type Path string

// lastUniquePath numbers the channels whose transport credentials cannot be compared. Each of them gets a path of its own.
var lastUniquePath atomic.Int64

// NewPath returns the [Path] of a channel. Give it the dialer and the credentials that gRPC has passed to the policy,
// because a later dial option can replace those that package client has chosen.
//
// tlsIdentity is picker.Config.Identity, and may be empty. It stands for the TLS settings where the credentials cannot:
// clientv3 creates new credentials for each client, even from the same settings.
//
// An equal path is not enough to share a login: the endpoints and the user's credentials must be equal too, see [shareKey].
func NewPath(dialer dial.Func, creds credentials.TransportCredentials, tlsIdentity string) Path {
	var security string
	switch {
	case creds == insecure.NewCredentials():
		security = "plain text"
	case tlsIdentity != "":
		security = "declared"
	case reflect.ValueOf(creds).Kind() == reflect.Pointer:
		security = fmt.Sprintf("%p", creds)
	default:
		security = fmt.Sprint(lastUniquePath.Add(1))
	}
	return Path(fmt.Sprintf("%p %s %s", closureOf(dialer), security, tlsIdentity))
}

// closureOf returns a pointer that identifies a function value. Package reflect only gives the address of the function's
// code, which is the same for all closures of one function literal, whatever they have captured.
func closureOf(f dial.Func) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&f)) }
