package command

// A server warns of each setting that has no effect. That is no error, because a shim and a gateway
// may share an environment file. No warning shows a value, which could be a password.

import (
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// serviceLink matches the variables that Kubernetes gives every pod for a Service with a name such as
// quorumshim or quorumshim-gateway.
var serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT\w*)=|_PORT_\d+_(TCP|UDP|SCTP)\w*=|_PORT=(tcp|udp|sctp)://`)

func warnOfIgnored(log *slog.Logger, setting, reason string) {
	log.Warn("a setting is ignored", "setting", setting, "reason", reason)
}

// warnOfIgnoredFlags warns of those of the named flags that the command line or a variable has changed.
func warnOfIgnoredFlags(log *slog.Logger, flags *pflag.FlagSet, reason string, names ...string) {
	for _, name := range names {
		if flag := flags.Lookup(name); flag.Value.String() != flag.DefValue {
			warnOfIgnored(log, settingName(flag), reason)
		}
	}
}

// settingName returns the name under which the user has set a flag.
func settingName(flag *pflag.Flag) string {
	if variables := flag.Annotations[sourceAnnotation]; len(variables) > 0 {
		return variables[0]
	}
	return "--" + flag.Name
}

// warnOfUnusedVariables warns of the variables that have set no flag. It has to run before the
// command changes the value of a flag.
func warnOfUnusedVariables(log *slog.Logger, cmd *cobra.Command) {
	var known []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		variable := ownEnvironment.variable(flag.Name)
		known = append(known, variable)
		switch {
		case isOverridden(flag):
			warnOfIgnored(log, variable, "the command line overrides it: remove the flag there, which under systemd is in ExecStart")
		case !flag.Changed && etcdctlEnvironment.value(flag.Name) != "":
			warnOfIgnored(log, etcdctlEnvironment.variable(flag.Name), "servers do not read etcdctl's variables: set "+variable+" if the setting is meant for this shim or gateway")
		}
	})
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		isSetting := strings.HasPrefix(strings.ToUpper(name), string(ownEnvironment)) && value != "" && !serviceLink.MatchString(entry)
		if isSetting && !slices.Contains(known, name) {
			warnOfIgnored(log, name, "it stands for no flag of this command: see '"+cmd.CommandPath()+" --help'")
		}
	}
}

// isOverridden reports whether a flag's variable asks for something else than the command line.
func isOverridden(flag *pflag.Flag) bool {
	wanted, actual := ownEnvironment.value(flag.Name), flag.Value.String()
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		actual = strings.Join(list.GetSlice(), ",")
	}
	return wanted != "" && wanted != actual && !ownEnvironment.hasSet(flag)
}
