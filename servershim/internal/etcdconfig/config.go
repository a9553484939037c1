// Package etcdconfig is for the command line, and derives a shim's settings from the configuration of the etcd beside
// it. It reads etcd's YAML file, an environment file, a systemd unit or a pod manifest.
package etcdconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"

	"github.com/quorumwise/quorumwise/servershim/internal/textfile"
)

// Config holds the settings of etcd that matter to a shim, as they are written in the file. They
// are validated only when used, so that a flag can replace one that is unusable.
type Config struct {
	ListenClientURLs     string   `json:"listen-client-urls"`
	AdvertiseClientURLs  string   `json:"advertise-client-urls"`
	ListenClientHTTPURLs string   `json:"listen-client-http-urls"`
	ListenMetricsURLs    string   `json:"listen-metrics-urls"`
	ElectionTimeout      string   `json:"election-timeout"`
	Security             Security `json:"client-transport-security"`
	CipherSuites         nameList `json:"cipher-suites"`
	TLSMinVersion        string   `json:"tls-min-version"`
	TLSMaxVersion        string   `json:"tls-max-version"`
	ClientTLSInfo        tlsInfo

	// These two only show that a file with default addresses is a configuration of etcd.
	Name    string `json:"name"`
	DataDir string `json:"data-dir"`

	Origin Origin `json:"-"`
}

// Origin says where the settings come from, besides the file that [Load] was given.
type Origin struct {
	ConfigFile  string   // ETCD_CONFIG_FILE, which makes etcd ignore all other variables.
	AbsentFiles []string // The optional environment files of a unit that do not exist.
	Wrapper     string   // The program that is started in place of etcd, and may add settings.
	workingDir  string   // That of etcd, if a unit or a pod names it.
}

// Security names the TLS files of etcd's client port, and the clients that it admits.
type Security struct {
	CertFile       string `json:"cert-file"`
	KeyFile        string `json:"key-file"`
	ClientCertFile string `json:"client-cert-file"`
	ClientKeyFile  string `json:"client-key-file"`
	TrustedCAFile  string `json:"trusted-ca-file"`
	ClientCertAuth string `json:"client-cert-auth"`

	AllowedCNs       nameList `json:"allowed-cn"`
	AllowedHostnames nameList `json:"allowed-hostname"`
}

// tlsInfo holds the restrictions that etcd's YAML accepts under their Go names. It has no other
// key for a CRL.
type tlsInfo struct {
	CRLFile, AllowedCN, AllowedHostname string
	CipherSuites                        []uint16
}

var (
	activeVariable = regexp.MustCompile(`(?m)^\s*(export\s+)?(ETCD_\w+|` + flagVariableNames + `)\s*=`)
	// Distributions ship a file of comments alone, which leaves etcd with its defaults.
	onlyComments = regexp.MustCompile(`^(\s*#.*)+\s*$`)
	// A workload or a Compose file can pass for etcd's own, through a name or a script in it. Its keys are matched at the
	// start of a line of YAML, or anywhere in JSON.
	otherManifest = regexp.MustCompile(`(?m)(^[\s-]*kind|"kind")\s*:\s*["']?(StatefulSet|Deployment|DaemonSet)\b|(^\s*services|"services")\s*:`)
)

// Load reads a file in any of the formats, which it recognizes by the contents.
func Load(path string) (c Config, err error) {
	err = readFile(path, func(text string) (err error) {
		if isUnit(text) {
			c, err = loadUnit(path, text)
		} else {
			c, err = parse(text)
		}
		return err
	})
	origin := c.Origin
	if err == nil && origin.ConfigFile != "" {
		path = locate(origin.ConfigFile, origin.workingDir, filepath.Dir(path))
		err = readFile(path, func(text string) (err error) {
			c, err = parseYAML(text)
			return err
		})
		c.Origin = Origin{ConfigFile: path, Wrapper: origin.Wrapper}
	}
	s := &c.Security
	for _, file := range []*string{&s.CertFile, &s.KeyFile, &s.ClientCertFile, &s.ClientKeyFile, &s.TrustedCAFile, &c.ClientTLSInfo.CRLFile} {
		*file = locate(*file, origin.workingDir, filepath.Dir(path))
	}
	return c, err
}

// readFile passes the text of a file to parse. Its errors name the file.
func readFile(path string, parse func(text string) error) error {
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	if err := parse(text); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// locate finds a relative path. etcd resolves it in its working directory. If that is unknown,
// we try ours and then the directory of the configuration.
func locate(path, workingDir, configDir string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	if workingDir != "" {
		return filepath.Join(workingDir, path)
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return filepath.Join(configDir, path)
}

// parse reads the formats that consist of one file.
func parse(text string) (Config, error) {
	switch {
	case onlyComments.MatchString(text):
		return Config{}, nil // The comments may mention a pod.
	case podKind.MatchString(text):
		return parsePod(text)
	case otherManifest.MatchString(text): // This comes after the pod, which may name a workload as its owner.
		return Config{}, errOtherManifest
	case activeVariable.MatchString(text):
		return parseEnvironment(text)
	default:
		return parseYAML(text)
	}
}

var errOtherManifest = errors.New("the shim does not read a Kubernetes workload or a Compose file: give --etcd-endpoint and --listen " +
	"instead of --etcd-config, and with TLS also --cacert, --cert, --key, --cert-file, --key-file and --trusted-ca-file")

var errNoSettings = errors.New("it contains no etcd settings that the shim reads: want the YAML file, environment file, systemd unit or pod manifest with etcd's client URLs")

// IsEmpty reports whether etcd has none of the settings that the shim reads.
func (c Config) IsEmpty() bool {
	c.Origin = Origin{}
	return reflect.ValueOf(c).IsZero()
}
