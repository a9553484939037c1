package picker

import (
	"fmt"
	"reflect"
	"sync/atomic"
	"unsafe"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/quorumwise/quorumwise/picker/internal/dial"
)

// pathID is equal for channels that connect in the same way, so that an address means the same to
// them. Only those share a prober, a discovery or a login.
type pathID string

// uniquePaths numbers the channels whose credentials cannot be compared.
var uniquePaths atomic.Int64

// newPathID takes what gRPC really uses, because a later dial option can replace any of ours. declared
// is [Config.Identity], which stands for TLS settings: clientv3 makes new credentials for each client.
func newPathID(dialer dial.Func, creds credentials.TransportCredentials, declared string) pathID {
	if dialer == nil {
		dialer = Dial
	}
	var security string
	switch {
	case creds == insecure.NewCredentials():
		security = "plain text"
	case declared != "":
		security = "declared"
	case reflect.ValueOf(creds).Kind() == reflect.Pointer:
		security = fmt.Sprintf("%p", creds)
	default:
		security = fmt.Sprint(uniquePaths.Add(1))
	}
	return pathID(fmt.Sprintf("%p %s %s", closureOf(dialer), security, declared))
}

// closureOf identifies a function value. reflect tells only its code, which all closures of one function have in common.
func closureOf(f dial.Func) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&f)) }
