package token

import "testing"

func TestFaultOf(t *testing.T) {
	for reason, want := range map[string]Fault{
		"":                               NotAtFault,
		"etcdserver: permission denied":  NotAtFault,
		"etcdserver: invalid auth token": Unknown,
		"etcdserver: user name is empty": Useless,
		"rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old": Useless,
		"rpc error: code = Unknown desc = auth: revision in header is old":                   Useless,
	} {
		if got := FaultOf(reason); got != want {
			t.Errorf("%q: got %v, want %v", reason, got, want)
		}
	}
}
