package command

// The errors of pflag quote the whole argument, which can contain a password. Those in this file name only the flag.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// explainFlagError replaces an error in the command line. cobra calls it for every command.
func explainFlagError(cmd *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return invalidValue("--"+invalid.GetFlag().Name, invalid.GetFlag())
	}
	if malformed, ok := errors.AsType[*pflag.InvalidSyntaxError](err); ok {
		return unknownFlag(cmd, malformed.GetSpecifiedFlag())
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err // The last flag lacks its value.
	}
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		return unknownShortFlag(cmd, letters)
	}
	name := unknown.GetSpecifiedName()
	if advice, isOfProxy := grpcProxyFlags[name]; isOfProxy && cmd.Name() == "gateway" {
		return fmt.Errorf("--%s is a flag of etcd's grpc-proxy: %s", name, advice)
	}
	return unknownFlag(cmd, "--"+name)
}

// expectedValues describes the types of flags that pflag can refuse. The only flag of another such type is --log-level.
var expectedValues = map[string]string{
	"bool":     "true or false",
	"duration": "a duration, such as 2s",
	"int":      "a whole number",
}

// invalidValue hides the value, because a flag that lacks its own takes the next argument, such as --password=X.
func invalidValue(setting string, flag *pflag.Flag) error {
	expected := expectedValues[flag.Value.Type()]
	if flag.Name == "log-level" {
		expected = "debug, info, warn or error"
	}
	return fmt.Errorf("%s: want %s, without quotes or a line ending (the value is %s)", setting, expected, notShown)
}

// refuseLineEndings fails for a value with a line break, which would unnoticeably become part of a password or a path.
// Between endpoints, it is a separator.
func refuseLineEndings(flags *pflag.FlagSet) error {
	for _, name := range flagNames(flags) {
		flag := flags.Lookup(name)
		takesEndpoints := slices.Contains(endpointFlags, name) || name == "peer-shims"
		if !takesEndpoints && strings.ContainsAny(flag.Value.String(), "\r\n") {
			return fmt.Errorf("%s: the value has a line ending: remove it, or save the script that sets it with Unix line endings", settingName(flag))
		}
	}
	return nil
}

// flagName matches the start of an argument, up to where a value may begin. A password can follow its flag directly.
var flagName = regexp.MustCompile(`^-*(password(-[a-z-]*)?|[a-z-]*)`)

func unknownFlag(cmd *cobra.Command, argument string) error {
	name := flagName.FindString(argument)
	if name != argument {
		name += "..."
	}
	return fmt.Errorf("unknown flag: %s: write --name=value, and %s", name, seeHelp(cmd))
}

// unknownShortFlag takes an argument without its dash. etcd accepts its own flags with one dash.
func unknownShortFlag(cmd *cobra.Command, letters string) error {
	name, _, _ := strings.Cut(letters, "=")
	switch {
	case cmd.Flags().Lookup(name) != nil:
		return fmt.Errorf("unknown flag: -%s: write two dashes, as in --%s", name, name)
	case len(letters) == 1:
		return fmt.Errorf("unknown flag: -%s: %s", letters, seeHelp(cmd))
	}
	return fmt.Errorf("unknown flag with one dash (%s): %s", notShown, seeHelp(cmd))
}

func seeHelp(cmd *cobra.Command) string { return "see '" + cmd.CommandPath() + " --help'" }
