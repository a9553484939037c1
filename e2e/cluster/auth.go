package cluster

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/quorumwise/quorumwise/e2e/internal/clock"
)

// The users of a cluster with [Config.Auth]. AppUser reads and writes all keys, but lacks the root role.
const (
	RootUser     = "root"
	RootPassword = "root-password"
	AppUser      = "app"
	AppPassword  = "app-password"
)

// enableAuth creates the users, enables authentication and logs the members' clients in as root.
func (c *Cluster) enableAuth(ctx context.Context) error {
	first := c.members[0]
	if err := addUser(ctx, first.client, RootUser, RootPassword); err != nil {
		return err
	}
	if err := addUser(ctx, first.client, AppUser, AppPassword); err != nil {
		return err
	}
	const unbounded = "\x00"
	if _, err := first.client.RoleGrantPermission(ctx, AppUser, unbounded, unbounded, clientv3.PermissionType(clientv3.PermReadWrite)); err != nil {
		return err
	}
	if _, err := first.client.AuthEnable(ctx); err != nil {
		return err
	}
	for _, m := range c.members {
		if err := m.logIn(first); err != nil {
			return err
		}
	}
	return nil
}

// addUser adds a user with a role of the same name.
func addUser(ctx context.Context, cli *clientv3.Client, name, password string) error {
	if _, err := cli.UserAdd(ctx, name, password); err != nil {
		return err
	}
	if _, err := cli.RoleAdd(ctx, name); err != nil {
		return err
	}
	_, err := cli.UserGrantRole(ctx, name, name)
	return err
}

// loginSpreadTime lets a login reach a member that is far from the voter. Until then, that member refuses the token.
const loginSpreadTime = 250 * time.Millisecond

// logInAsNewcomer logs in until the member knows the token. It usually joins by a snapshot, which has no tokens.
func (m *Member) logInAsNewcomer(ctx context.Context, voter *Member) error {
	return again(ctx, func() error {
		if err := m.logIn(voter); err != nil {
			return err
		}
		_, err := m.status(ctx, loginTimeout)
		if err != nil && clock.Sleep(ctx, loginSpreadTime) {
			_, err = m.status(ctx, loginTimeout)
		}
		return err
	})
}

// logIn replaces the member's client by one that is root. The first token comes from a running
// voter, because a learner refuses logins.
func (m *Member) logIn(voter *Member) error {
	cfg := m.cluster.AdminConfig()
	cfg.Endpoints = []string{voter.listen}
	cli, err := clientv3.New(cfg)
	if err != nil {
		return err
	}
	cli.SetEndpoints(m.listen)
	m.client.Close()
	m.client = cli
	return nil
}
