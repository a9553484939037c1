package picker

import (
	"encoding/json"
	"fmt"

	"google.golang.org/grpc/serviceconfig"
)

// Config is the policy's part of a service config.
type Config struct {
	serviceconfig.LoadBalancingConfig `json:"-"`

	Shims    map[string]string `json:"shims,omitempty"`    // shim addresses by endpoint, see [prober.Endpoint]
	Identity string            `json:"identity,omitempty"` // see [prober.Config]
	Nearest  bool              `json:"nearest,omitempty"`  // serializable reads and watches go to the nearest members
}

// ParseConfig implements balancer.ConfigParser.
func (builder) ParseConfig(js json.RawMessage) (serviceconfig.LoadBalancingConfig, error) {
	c := &Config{}
	if err := json.Unmarshal(js, c); err != nil {
		return nil, fmt.Errorf("%s: %w", Name, err)
	}
	return c, nil
}
