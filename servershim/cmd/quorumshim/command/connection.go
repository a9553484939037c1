package command

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/servershim"
	"github.com/quorumwise/quorumwise/servershim/internal/admin"
)

// connectionFlags are the flags with which every subcommand connects to etcd. They have etcdctl's names.
type connectionFlags struct {
	files        servershim.TLS
	user         string // After resolve, the name alone.
	password     string
	passwordFile string
	dialTimeout  time.Duration
}

func (c *connectionFlags) register(f *pflag.FlagSet, dialTimeout time.Duration) {
	f.StringVar(&c.files.CA, "cacert", "", "verify server certificates with the CAs in this PEM `file` (default: the system's CAs)")
	f.StringVar(&c.files.Cert, "cert", "", "client certificate `file`")
	f.StringVar(&c.files.Key, "key", "", "unencrypted private key `file` for --cert")
	f.StringVar(&c.user, "user", "", "etcd user as `name[:password]`; on a terminal, a missing password is prompted for")
	f.StringVar(&c.password, "password", "", "password for --user, in whose name a colon is then allowed")
	f.StringVar(&c.passwordFile, "password-file", "", "read the password for --user from this `file`, which keeps it out of the process list")
	f.DurationVar(&c.dialTimeout, "dial-timeout", dialTimeout, "timeout for establishing a connection")
}

// resolve validates the flags and obtains the password.
func (c *connectionFlags) resolve(cmd *cobra.Command) (err error) {
	if c.dialTimeout <= 0 {
		return fmt.Errorf("--dial-timeout %v: want more than 0", c.dialTimeout)
	}
	switch {
	case c.password != "" && c.passwordFile != "":
		return errors.New("--password and --password-file are both set: use one of them")
	case c.user == "":
		if c.password != "" || c.passwordFile != "" {
			warn(cmd, "the password is ignored because --user is not set")
		}
	case c.password != "":
		// As in etcdctl, the name may then contain a colon.
	case c.passwordFile != "" && strings.Contains(c.user, ":"):
		// etcd would log the password as part of an unknown user's name.
		return errors.New("--user contains a password, and --password-file is set too: give only the name in --user")
	case c.passwordFile != "":
		err = c.usePasswordFile(cmd)
	case strings.HasPrefix(c.user, ":"):
		return errors.New("--user: the name before the colon is empty: want name:password")
	case strings.Contains(c.user, ":"):
		c.user, c.password, _ = strings.Cut(c.user, ":")
	default:
		c.password, err = promptForPassword(cmd, admin.PrintableUser(c.user))
	}
	return err
}

func (c *connectionFlags) usePasswordFile(cmd *cobra.Command) (err error) {
	c.password, err = readPasswordFile(c.passwordFile)
	if errors.Is(err, fs.ErrNotExist) && !filepath.IsAbs(c.passwordFile) {
		return errors.New("--password-file: there is no such file (its name is not shown, as it may be the password): give the path of a file that contains the password")
	}
	if err != nil {
		return fmt.Errorf("--password-file: %w", err)
	}
	if strings.TrimSpace(c.password) != c.password {
		warn(cmd, "the line in "+c.passwordFile+" begins or ends with white space, which counts as part of the password")
	}
	return nil
}
