package bench

import (
	"fmt"
	"os"

	"sigs.k8s.io/yaml"
)

// sidecarManifest is relative to the top of the repository.
const sidecarManifest = "servershim/deploy/gateway-sidecar.yaml"

// sidecarPatch is the part of the manifest that has the variables.
type sidecarPatch struct {
	Spec struct {
		Template struct {
			Spec struct {
				InitContainers []struct {
					Env []struct{ Name, Value string }
				}
			}
		}
	}
}

// readSidecar returns the gateway with the variables that the manifest gives it.
func readSidecar() (proxyKind, error) {
	text, err := os.ReadFile(sidecarManifest)
	if err != nil {
		return proxyKind{}, fmt.Errorf("%w: run this figure at the top of the repository", err)
	}
	var patch sidecarPatch
	if err := yaml.Unmarshal(text, &patch); err != nil {
		return proxyKind{}, fmt.Errorf("%s: %w", sidecarManifest, err)
	}
	containers := patch.Spec.Template.Spec.InitContainers
	if len(containers) != 1 {
		return proxyKind{}, fmt.Errorf("%s has %d init containers: want only the gateway", sidecarManifest, len(containers))
	}
	sidecar := callGateway
	sidecar.name += " as a sidecar"
	for _, variable := range containers[0].Env {
		sidecar.env = append(sidecar.env, variable.Name+"="+variable.Value)
	}
	return sidecar, nil
}
