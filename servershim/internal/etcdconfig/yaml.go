package etcdconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	yamltree "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

// nodeCost is counted for each YAML node besides its text, so that empty nodes are limited too.
const nodeCost = 16

var (
	errUnknownFormat = errors.New("it is neither etcd's YAML nor a file of ETCD_* variables, a systemd unit or a pod manifest")
	errLargeYAML     = errors.New("with its aliases expanded, the YAML is larger than 1 MiB: remove what etcd does not need")
)

// Keys of etcd's YAML are named after its flags. Those of manifests and of most other programs
// have capitals or underscores, or are all single words.
var flagName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

func parseYAML(text string) (Config, error) {
	c, err := decodeYAML[Config](text)
	if err != nil || !c.IsEmpty() || onlyComments.MatchString(text) {
		return c, err
	}
	settings, err := decodeYAML[map[string]json.RawMessage](text)
	if err != nil || !resembleFlags(slices.Collect(maps.Keys(settings))) {
		return Config{}, errNoSettings
	}
	return c, nil
}

// resembleFlags tells etcd's YAML from a wrong file, when it has no key that the shim reads.
func resembleFlags(keys []string) bool {
	hasOtherKey := slices.ContainsFunc(keys, func(key string) bool { return !flagName.MatchString(key) })
	return !hasOtherKey && slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(key, "-") })
}

// decodeYAML uses the same library as etcd. That one copies the value of every alias, so the
// document is first measured as a tree, in which aliases are pointers.
func decodeYAML[T any](text string) (value T, err error) {
	if len(text) > maxExpansion {
		return value, errLargeYAML
	}
	var root yamltree.Node
	if err := yamltree.Unmarshal([]byte(text), &root); err != nil {
		return value, fmt.Errorf("%w: %w", errUnknownFormat, err)
	}
	if budgetAfter(&root, maxExpansion) < 0 {
		return value, errLargeYAML
	}
	err = yaml.Unmarshal([]byte(text), &value)
	switch mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); {
	case !ok:
		return value, err
	case mismatch.Field == "":
		return value, errUnknownFormat
	default:
		return value, fmt.Errorf("%s cannot be of type %s: write it as etcd expects", mismatch.Field, mismatch.Value)
	}
}

// budgetAfter subtracts the expanded size of a node, and stops as soon as the result is negative.
func budgetAfter(node *yamltree.Node, budget int) int {
	if node == nil || budget < 0 {
		return budget
	}
	budget = budgetAfter(node.Alias, budget-nodeCost-len(node.Value))
	for i := 0; i < len(node.Content) && budget >= 0; i++ {
		budget = budgetAfter(node.Content[i], budget)
	}
	return budget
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
