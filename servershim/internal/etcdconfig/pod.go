package etcdconfig

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"sigs.k8s.io/yaml"
)

var (
	podKind      = regexp.MustCompile(`(?m)(^\s*|[{,]\s*)["']?kind["']?\s*:\s*["']?Pod\b`)
	podReference = regexp.MustCompile(`\$\$|\$\(\w+\)`)
)

// container holds the fields of a Kubernetes container that configure its process.
type container struct {
	Name          string
	Command, Args []string
	WorkingDir    string
	EnvFrom       []struct{}
	Env           []struct {
		Name, Value string
		ValueFrom   *struct{}
	}
}

// parsePod reads the container named etcd, or the only one, from a manifest such as kubeadm's.
func parsePod(text string) (Config, error) {
	var pod struct {
		Spec struct{ Containers []container }
	}
	if err := yaml.Unmarshal([]byte(text), &pod); err != nil {
		return Config{}, err
	}
	for _, c := range pod.Spec.Containers {
		if c.Name == "etcd" || len(pod.Spec.Containers) == 1 {
			return c.config()
		}
	}
	return Config{}, fmt.Errorf("no container is named etcd, so %w", errNoSettings)
}

func (c container) config() (Config, error) {
	if len(c.EnvFrom) > 0 {
		return Config{}, errors.New("envFrom takes settings from outside the manifest: give a file with etcd's ETCD_* variables")
	}
	p := newProcess()
	for _, variable := range c.Env {
		p.variables[variable.Name] = podReference.ReplaceAllStringFunc(variable.Value, p.expand)
		if variable.ValueFrom != nil {
			// Only the kubelet knows the value. If the shim needs it, the error shows this reference.
			p.variables[variable.Name] = "$(" + variable.Name + ")"
		}
	}
	for _, word := range slices.Concat(c.Command, c.Args) {
		p.arguments = append(p.arguments, podReference.ReplaceAllStringFunc(word, p.expand))
	}
	// Without a command, the arguments go to the entry point of the image.
	if len(c.Command) > 0 {
		if err := p.run(p.arguments); err != nil {
			return Config{}, err
		}
	}
	config, err := p.config()
	config.Origin.workingDir = c.WorkingDir
	meantForEtcd := c.Name == "etcd" || len(c.Command) > 0 || p.hasEtcdVariable()
	if err == nil && !meantForEtcd && config.IsEmpty() && config.Origin.ConfigFile == "" {
		return Config{}, errNoSettings
	}
	return config, err
}
