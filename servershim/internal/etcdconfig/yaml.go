package etcdconfig

import (
	"encoding/json"
	"errors"
	"fmt"

	"sigs.k8s.io/yaml"
)

var errUnknownFormat = errors.New("it is neither etcd's YAML nor a file of ETCD_* variables, a systemd unit or a pod manifest")

// parseYAML uses the same library as etcd.
func parseYAML(text string) (Config, error) {
	var c Config
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		return Config{}, fmt.Errorf("%w: %w", errUnknownFormat, err)
	}
	if c.IsEmpty() && !onlyComments.MatchString(text) {
		return Config{}, errNoSettings
	}
	return c, nil
}

// nameList is written as a list or as a single name.
type nameList []string

func (l *nameList) UnmarshalJSON(data []byte) error {
	var name string
	if json.Unmarshal(data, &name) != nil {
		return json.Unmarshal(data, (*[]string)(l))
	}
	*l = l.with(name)
	return nil
}

// with returns the list and, unless it is empty, the name.
func (l nameList) with(name string) nameList {
	if name == "" {
		return l
	}
	return append(nameList{name}, l...)
}
