//go:build acceptance && linux

package maintenance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/manual"
)

// patroni is a database cluster. Two of them share the hosts, each in a copy of Debian's unit.
type patroni struct {
	scope                  string
	restPort, postgresPort int
	etcdHosts              string
}

const recipeHosts = "127.0.0.1:23790," + secondGateway

var (
	patroniByRecipe = patroni{"recipe", 8008, 5432, recipeHosts}
	patroniDirect   = patroni{"direct", 8009, 5433, "a:2379,b:2379,c:2379"}
)

func (p patroni) start(h *host) {
	config := strings.NewReplacer(
		recipeHosts, p.etcdHosts, "orders", p.scope, "pg1", h.name,
		"127.0.0.1:8008", fmt.Sprint(h.ip, ":", p.restPort), "127.0.0.1:5432", fmt.Sprint(h.ip, ":", p.postgresPort),
		"postgresql:\n", "postgresql:\n  pg_hba: [host all all samenet scram-sha-256, host replication all samenet scram-sha-256]\n",
	).Replace(manual.CodeBlock(h.t, "programs.md", "etcd3:"))
	h.appendTo("/etc/patroni/"+p.scope+".yml", config)
	h.run(fmt.Sprintf(`sed s/config.yml/%s.yml/ /lib/systemd/system/patroni.service >/etc/systemd/system/%[1]s.service
		systemctl enable --now %[1]s`, p.scope))
}

// awaitCheck waits until one of Patroni's health checks passes, such as /primary.
func (p patroni) awaitCheck(h *host, path string) {
	h.await(fmt.Sprintf("curl -fs %s:%d%s", h.ip, p.restPort, path))
}

// timeUntilLeader returns how long it takes until the host has the leader key, or setupTimeout.
func (p patroni) timeUntilLeader(cli *clientv3.Client, h *host) time.Duration {
	ctx, cancel := context.WithTimeout(h.t.Context(), setupTimeout)
	defer cancel()
	began := time.Now()
	for resp := range cli.Watch(ctx, "/service/"+p.scope+"/leader") {
		for _, event := range resp.Events {
			if string(event.Kv.Value) == h.name {
				return time.Since(began).Round(100 * time.Millisecond)
			}
		}
	}
	return setupTimeout
}

func TestPatroniFailsOverAtOnceWhenItsHostShutsDown(t *testing.T) {
	s := newSite(t, plain)
	s.install()
	primary, replica := s.app, s.members[0]
	s.installGateways(replica)
	for _, h := range []*host{primary, replica} {
		h.run(manual.CodeBlock(t, "programs.md", "echo QUORUMSHIM_ADVERTISE_CLIENT_URL=http://127.0.0.1:23790,http://"+secondGateway+" |"))
	}
	both := []patroni{patroniByRecipe, patroniDirect}
	for _, p := range both {
		p.start(primary)
		p.awaitCheck(primary, "/primary")
		p.start(replica)
	}
	for _, p := range both {
		p.awaitCheck(replica, "/replica")
	}
	cli, err := clientv3.New(s.clientConfig(s.members...))
	must(t, err)
	defer cli.Close()

	var byRecipe, direct time.Duration
	var watching sync.WaitGroup
	watching.Go(func() { byRecipe = patroniByRecipe.timeUntilLeader(cli, replica) })
	watching.Go(func() { direct = patroniDirect.timeUntilLeader(cli, replica) })
	primary.shutDown()
	watching.Wait()
	t.Logf("the replica leads after %v through the gateways, and after %v direct", byRecipe, direct)
	// A replica first asks the old primary for its state. That is refused at once, or times out after 2 s if the host is off by then.
	const margin = 2500 * time.Millisecond
	if byRecipe > direct+margin || direct > 10*time.Second {
		t.Errorf("want at most %v more than direct, and both well below the key's TTL", margin)
	}

	primary.boot()
	for _, p := range both {
		p.awaitCheck(replica, "/primary")
		p.awaitCheck(primary, "/replica")
	}
}
