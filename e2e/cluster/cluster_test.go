//go:build acceptance

package cluster

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"
)

// roles are what copies of the test program can be besides members and shims.
var roles = map[string]func(){}

func TestMain(m *testing.M) {
	Main(roles)
	// A member that inherited this would exit, because it conflicts with --name.
	os.Setenv("ETCD_NAME", "production")
	os.Exit(m.Run())
}

func TestCluster(t *testing.T) {
	onNetworks(t, func(t *testing.T, n Network) {
		c := start(t, Config{Network: n, Shims: 1})
		leader, follower := roleOf(t, c)

		if err := follower.Etcd().Freeze(); err != nil {
			t.Fatal(err)
		}
		refuses(t, follower)
		takes(t, leader)
		if err := follower.Etcd().Thaw(); err != nil {
			t.Fatal(err)
		}
		takes(t, follower)

		follower.Etcd().Kill()
		refuses(t, follower)
		takes(t, leader)
		if err := follower.Start(); err != nil {
			t.Fatal(err)
		}
		takes(t, follower)

		if err := c.Transfer(t.Context(), follower); err != nil {
			t.Fatal(err)
		}
		if now, err := c.Leader(t.Context()); err != nil || now != follower {
			t.Errorf("%s leads, not %s: %v", now.Name, follower.Name, err)
		}

		learner, err := c.Add(t.Context(), true)
		if err != nil {
			t.Fatal(err)
		}
		refuses(t, learner)
		if err := c.Promote(t.Context(), learner); err != nil {
			t.Fatal(err)
		}
		takes(t, learner)
		if err := c.Remove(t.Context(), learner); err != nil {
			t.Fatal(err)
		}
		if left := c.Members(); len(left) != 3 {
			t.Errorf("%d members are left", len(left))
		}
		takes(t, leader)
	})
}

func TestProgramThatIsNotEtcd(t *testing.T) {
	onNetworks(t, func(t *testing.T, n Network) {
		for program, want := range map[string]string{os.Args[0]: "must be etcd 3.4 or later", "nowhere": "not found"} {
			_, err := Start(t.Context(), Config{Network: n, Dir: t.TempDir(), Etcd: []string{program}})
			if err == nil || !strings.Contains(err.Error(), program) || !strings.Contains(err.Error(), want) {
				t.Errorf("a cluster of %s: %v, want an error that says %q", program, err, want)
			}
		}
	})
}

// startTimeout only ends a start that hangs. With the race detector, a member needs seconds of CPU time to start, and
// the tests of this package start several clusters at once.
const startTimeout = time.Minute

// start starts a cluster that ends with the test.
func start(t *testing.T, cfg Config) *Cluster {
	t.Helper()
	cfg.Dir = t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	c, err := Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func roleOf(t *testing.T, c *Cluster) (leader, follower *Member) {
	t.Helper()
	leader, err := c.Leader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	followers, err := c.Followers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return leader, followers[0]
}

// put writes a key at one member, again and again until the time is up.
func put(m *Member, key string, size int, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return again(ctx, func() error {
		_, err := m.Client().Put(ctx, key, string(make([]byte, size)))
		return err
	})
}

const (
	soon = 10 * time.Second       // for what must happen, on a busy machine
	wait = 300 * time.Millisecond // for what must not
)

func takes(t *testing.T, m *Member) {
	t.Helper()
	if err := put(m, "key", 1, soon); err != nil {
		t.Errorf("%s takes no write: %v", m.Name, err)
	}
}

func refuses(t *testing.T, m *Member) {
	t.Helper()
	if put(m, "key", 1, wait) == nil {
		t.Errorf("%s takes a write", m.Name)
	}
}
