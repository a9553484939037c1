package apprun

import (
	"cmp"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/quorumwise/quorumwise/e2e/cluster"
)

func newLauncher(c *cluster.Cluster, endpoints []string, certs cluster.Certs, inNamespace bool) launcher {
	l := launcher{endpointsVariable: "ETCDCTL_ENDPOINTS=" + strings.Join(endpoints, ",")}
	if inNamespace {
		l.network = c.Network()
	}
	// Inherited settings could send the application to the user's real cluster, or with the wrong credentials.
	l.env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ETCDCTL_") })
	l.env = append(l.env, l.endpointsVariable)
	if certs.CA != "" {
		l.env = append(l.env, "ETCDCTL_CACERT="+certs.CA, "ETCDCTL_CERT="+certs.Cert, "ETCDCTL_KEY="+certs.Key)
	}
	if cfg := c.ClientConfig(); cfg.Username != "" {
		l.env = append(l.env, "ETCDCTL_USER="+cfg.Username, "ETCDCTL_PASSWORD="+cfg.Password)
	}
	direct := bypassProxy(cmp.Or(os.Getenv("NO_PROXY"), os.Getenv("no_proxy")), endpoints)
	l.env = append(l.env, "NO_PROXY="+direct, "no_proxy="+direct)
	return l
}

// applicationCerts returns the client certificate for the application, which is zero without TLS. With passwords it has
// no common name, because etcd would reject every request to its JSON API otherwise.
func applicationCerts(c *cluster.Cluster) (cluster.Certs, error) {
	if c.Certs().CA == "" || c.ClientConfig().Username == "" {
		return c.Certs(), nil
	}
	return c.IssueCert("")
}

// bypassProxy adds the endpoints' hosts to a NO_PROXY value. Not every client exempts loopback addresses itself.
func bypassProxy(noProxy string, endpoints []string) string {
	if noProxy == "*" {
		return noProxy
	}
	for _, endpoint := range endpoints {
		if u, err := url.Parse(endpoint); err == nil {
			noProxy += "," + u.Hostname()
		}
	}
	return strings.TrimPrefix(noProxy, ",")
}
