// Package etcdconfig reads etcd's own configuration, from its YAML file or from an environment
// file, and derives the settings of the shim that runs beside it.
package etcdconfig

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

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

	// These two only show that a file with default addresses is a configuration of etcd.
	Name    string `json:"name"`
	DataDir string `json:"data-dir"`

	configFile string // ETCD_CONFIG_FILE, which makes etcd ignore all other variables.
}

// Security names the TLS files of etcd's client port.
type Security struct {
	CertFile       string `json:"cert-file"`
	KeyFile        string `json:"key-file"`
	ClientCertFile string `json:"client-cert-file"`
	ClientKeyFile  string `json:"client-key-file"`
	TrustedCAFile  string `json:"trusted-ca-file"`
	ClientCertAuth string `json:"client-cert-auth"`
}

var (
	activeVariable = regexp.MustCompile(`(?m)^\s*(export\s+)?(ETCD_\w+|DAEMON_ARGS)\s*=`)
	// Distributions ship a file of comments alone, which leaves etcd with its defaults.
	onlyComments = regexp.MustCompile(`^(\s*#.*)+\s*$`)
)

// Load reads a file in either format, which it recognizes by the contents.
func Load(path string) (Config, error) {
	c, err := loadFile(path, parse)
	if err == nil && c.configFile != "" {
		return loadFile(c.configFile, parseYAML)
	}
	return c, err
}

func loadFile(path string, parse func(string) (Config, error)) (Config, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return Config{}, err
	}
	c, err := parse(text)
	if err != nil {
		return Config{}, fmt.Errorf("%s: %w", path, err)
	}
	s := &c.Security
	for _, file := range []*string{&s.CertFile, &s.KeyFile, &s.ClientCertFile, &s.ClientKeyFile, &s.TrustedCAFile, &c.configFile} {
		*file = locate(*file, filepath.Dir(path))
	}
	return c, nil
}

// locate finds a relative path. etcd resolves it in its working directory, which we do not know,
// so we try ours and then the directory of the configuration.
func locate(path, configDir string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	return filepath.Join(configDir, path)
}

func parse(text string) (Config, error) {
	if strings.Contains(text, "\x00") {
		return Config{}, errors.New("it is not a text file: save it as UTF-8")
	}
	if activeVariable.MatchString(text) || onlyComments.MatchString(text) {
		return parseEnvironment(text)
	}
	return parseYAML(text)
}

var errNoSettings = errors.New("it contains no etcd settings: want the YAML file of etcd's --config-file, or a file of ETCD_* variables")

// parseYAML uses the same library as etcd.
func parseYAML(text string) (Config, error) {
	var c Config
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		return Config{}, fmt.Errorf("it is neither etcd's YAML nor a file of ETCD_* variables: %w", err)
	}
	if c == (Config{}) {
		return Config{}, errNoSettings
	}
	return c, nil
}
