package command

// A missing or misplaced quote, colon or value moves a password into another argument. A service then fails at each restart,
// and its log has more readers than its configuration. So the rules here decide which input a message may repeat.

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const notShown = "not shown, as it may contain a password"

var (
	// plainWord matches a name, a path, or an endpoint without a user.
	plainWord = regexp.MustCompile(`^(https?://)?[\w./][\w./-]*(:\d+)?$`)
	// loginSetting matches a flag or variable for the login, at the start of a value or after a space or a quote.
	loginSetting = regexp.MustCompile(`(^|[\s"'])(--?(user|password)([=\s]|$)|\w+_(USER|PASSWORD)=)`)
	// urlWithUser matches a URL that can have a password.
	urlWithUser = regexp.MustCompile(`(?s)://.*@`)
)

var (
	// endpointFlags are parsed as endpoints, which can have a user and a password.
	endpointFlags = []string{"endpoints", "etcd-endpoint", "etcd-metrics-url", "advertise-client-url", "without"}
	// addressFlags can have a user even without a scheme, but have no use for one.
	addressFlags = []string{"listen", "listen-addr", "metrics-listen", "discovery-srv"}
)

// quoteIfPlain returns an argument in quotes, or a note in its place.
func quoteIfPlain(argument string) string {
	if !plainWord.MatchString(argument) {
		return "(" + notShown + ")"
	}
	return strconv.Quote(argument)
}

// refuseArguments returns the error for arguments that a command has no use for. It shows only a single one, and only if no
// flag can have lost it, as in "--user name X" or "--password two words".
func refuseArguments(cmd *cobra.Command, unexpected []string, remedy string) error {
	if err := refuseMisplacedLogin(cmd, nil); err != nil {
		return err
	}
	if cmd.Flags().Changed("user") || hasPasswordFlag(cmd.Flags()) {
		return fmt.Errorf("unexpected argument (%s): write --user name:password, quote a password that has a space, and %s", notShown, remedy)
	}
	return fmt.Errorf("unexpected argument %s: %s", quoteIfPlain(strings.Join(unexpected, " ")), remedy)
}

// hideUnknownCommand replaces cobra's error, which quotes the first argument that it takes for no flag or value.
func hideUnknownCommand(root *cobra.Command, args []string, err error) error {
	if len(args) > 0 && plainWord.MatchString(args[0]) {
		return err
	}
	return fmt.Errorf("unknown command (%s): put the command first, as an argument of its own, and %s", notShown, seeHelp(root))
}

// refuseMisplacedLogin fails if a flag has a value that is meant for the login. Any later error about that flag would quote it.
func refuseMisplacedLogin(cmd *cobra.Command, _ []string) error {
	for _, name := range flagNames(cmd.Flags()) {
		flag := cmd.Flags().Lookup(name)
		for _, value := range publicValues(flag) {
			if loginSetting.MatchString(value) {
				return fmt.Errorf("%s: another flag or variable has become its value (%s): give it a value of its own, and check the quotes", settingName(flag), notShown)
			}
			if hasUnusedUser(name, value) {
				return fmt.Errorf("%s: it takes no user or password (the value is %s): remove them, and log in with --user", settingName(flag), notShown)
			}
		}
	}
	return nil
}

// publicValues returns the parts of a flag's value that messages may show. A password itself can be any text.
func publicValues(flag *pflag.Flag) []string {
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		return list.GetSlice()
	}
	switch flag.Name {
	case "password":
		return nil
	case "user":
		name, _, _ := strings.Cut(flag.Value.String(), ":")
		return []string{name}
	}
	return []string{flag.Value.String()}
}

func hasUnusedUser(flag, value string) bool {
	if slices.Contains(addressFlags, flag) {
		return strings.Contains(value, "@")
	}
	return urlWithUser.MatchString(value) && !slices.Contains(endpointFlags, flag)
}
