package etcdconfig

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// flagVariableNames matches the variables from which unit files and init scripts take etcd's flags, such as ETCD_ARGS,
// ETCD_OPTS and DAEMON_ARGS.
const flagVariableNames = `(ETCD_\w*|DAEMON_|EXTRA_)?(ARGS|FLAGS|OPTS|OPTIONS)`

var flagVariable = regexp.MustCompile("^" + flagVariableNames + "$")

// maxExpansion limits the bytes that variable references produce, which could double on every line.
const maxExpansion = 1 << 20

var errExpansion = errors.New("variables expand to more than 1 MiB")

// process is how etcd is started, according to an environment file, a unit or a pod.
type process struct {
	variables   map[string]string
	arguments   []string
	wrapper     string   // See [Origin].
	expanded    int      // Bytes that references have added.
	absentFiles []string // Optional environment files that do not exist.
}

func newProcess() *process { return &process{variables: make(map[string]string)} }

// expand leaves a variable that the file does not define as it is, so that a later error names it.
func (p *process) expand(reference string) string {
	if reference == "$$" {
		return "$" // This is how units and pods pass a dollar sign on to a shell.
	}
	value, ok := p.variables[strings.Trim(reference, "${}()")]
	p.expanded += len(value)
	if !ok || p.expanded > maxExpansion {
		return reference
	}
	return value
}

// addFlagVariables stands in for a command line that is not known.
func (p *process) addFlagVariables() error {
	for _, name := range slices.Sorted(maps.Keys(p.variables)) {
		if !flagVariable.MatchString(name) {
			continue
		}
		if strings.HasPrefix(p.variables[name], "(") {
			return fmt.Errorf("%s is a shell array: write it as one quoted string", name)
		}
		words, err := splitWords(p.variables[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		p.arguments = append(p.arguments, words...)
	}
	return nil
}

func (p *process) config() (Config, error) {
	if p.expanded > maxExpansion {
		return Config{}, errExpansion
	}
	return Config{
		Origin:               Origin{ConfigFile: p.setting("config-file"), AbsentFiles: p.absentFiles, Wrapper: p.wrapper},
		Name:                 p.setting("name"),
		DataDir:              p.setting("data-dir"),
		ListenClientURLs:     p.setting("listen-client-urls"),
		AdvertiseClientURLs:  p.setting("advertise-client-urls"),
		ListenClientHTTPURLs: p.setting("listen-client-http-urls"),
		ListenMetricsURLs:    p.setting("listen-metrics-urls"),
		ElectionTimeout:      p.setting("election-timeout"),
		CipherSuites:         p.list("cipher-suites"),
		TLSMinVersion:        p.setting("tls-min-version"),
		TLSMaxVersion:        p.setting("tls-max-version"),
		ClientTLSInfo:        tlsInfo{CRLFile: p.setting("client-crl-file")},
		Security: Security{
			CertFile:         p.setting("cert-file"),
			KeyFile:          p.setting("key-file"),
			ClientCertFile:   p.setting("client-cert-file"),
			ClientKeyFile:    p.setting("client-key-file"),
			TrustedCAFile:    p.setting("trusted-ca-file"),
			ClientCertAuth:   p.setting("client-cert-auth"),
			AllowedHostnames: p.list("client-cert-allowed-hostname"),
		},
	}, nil
}

// hasEtcdVariable reports whether the environment is meant for etcd, whatever it sets.
func (p *process) hasEtcdVariable() bool {
	for name := range p.variables {
		if strings.HasPrefix(name, "ETCD_") || flagVariable.MatchString(name) {
			return true
		}
	}
	return false
}

// setting returns the last value of a flag, or else that of its ETCD_* variable.
func (p *process) setting(flag string) string {
	for i, word := range slices.Backward(p.arguments) {
		name, inline, hasInline := strings.Cut(word, "=")
		switch {
		case name != "--"+flag && name != "-"+flag:
			continue
		case hasInline:
			return inline
		case i+1 < len(p.arguments) && !strings.HasPrefix(p.arguments[i+1], "-"):
			return p.arguments[i+1]
		default:
			return "true"
		}
	}
	return p.variables["ETCD_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))]
}

func (p *process) list(flag string) nameList {
	if value := p.setting(flag); value != "" {
		return strings.Split(value, ",")
	}
	return nil
}
