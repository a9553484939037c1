package etcdconfig

import (
	"fmt"
	"regexp"
)

// ForeignKind names a kind of file that describes etcd's container, and that the shim does not read.
type ForeignKind string

// ForeignRemedy is what to do about a file of any [ForeignKind].
const ForeignRemedy = "give --etcd-endpoint and --listen instead of --etcd-config, " +
	"and with TLS also --cacert, --cert, --key, --cert-file, --key-file and --trusted-ca-file"

// These match a key at the start of a line of YAML, or anywhere in JSON.
var (
	workloadKind    = regexp.MustCompile(`(?m)(?:^[\s-]*kind|"kind")\s*:\s*["']?(StatefulSet|Deployment|DaemonSet)\b`)
	composeServices = regexp.MustCompile(`(?m)(?:^\s*services|"services")\s*:`)
)

// foreignKindOf returns "" for any other file.
func foreignKindOf(text string) ForeignKind {
	switch workload := workloadKind.FindStringSubmatch(text); {
	case podKind.MatchString(text): // It may name a workload as its owner.
		return ""
	case workload != nil:
		return ForeignKind("Kubernetes " + workload[1])
	case composeServices.MatchString(text):
		return "Compose file"
	}
	return ""
}

// parseOrNameKind does not refuse a foreign file that passes for etcd's, as a Compose file with a name does.
// A shim may be running with it, and with flags for the rest.
func parseOrNameKind(text string) (Config, error) {
	c, err := parse(text)
	c.Origin.Foreign = foreignKindOf(text)
	if err != nil && c.Origin.Foreign != "" {
		return Config{}, fmt.Errorf("it is a %s, which the shim does not read: %s", c.Origin.Foreign, ForeignRemedy)
	}
	return c, err
}
