package command

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// environment is the prefix of a set of variables that stand for flags.
type environment string

const (
	ownEnvironment     environment = "QUORUMSHIM_"
	etcdctlEnvironment environment = "ETCDCTL_"
)

// sourceAnnotation marks a flag with the variable that has set it.
const sourceAnnotation = "variable"

// applyEnvironment sets the flags that the command line has not set. Servers do not read
// etcdctl's variables, which often hold the credentials of root.
func applyEnvironment(cmd *cobra.Command, _ []string) error {
	flags := cmd.Flags()
	names := flagNames(flags)
	if hasPasswordFlag(flags) {
		names = withoutPasswords(names)
	}
	return ownEnvironment.apply(flags, names)
}

// applyForUser is like apply, but skips a password that is not needed or is another user's.
func (e environment) applyForUser(flags *pflag.FlagSet, names []string) error {
	user := flags.Lookup("user").Value.String()
	hasPassword := hasPasswordFlag(flags) || strings.Contains(user, ":")
	isOtherUser := flags.Changed("user") && e.value("user") != "" && e.value("user") != user
	if hasPassword || isOtherUser {
		names = withoutPasswords(names)
	}
	return e.apply(flags, names)
}

// apply sets those of the named flags that are still unset. An empty variable counts as unset.
func (e environment) apply(flags *pflag.FlagSet, names []string) error {
	passwordIsSet := hasPasswordFlag(flags)
	var errs []error
	for _, name := range names {
		value := e.value(name)
		if flags.Changed(name) || value == "" {
			continue
		}
		if name == "user" && passwordIsSet {
			value, _, _ = strings.Cut(value, ":") // The overridden password must not become part of the name.
		}
		if err := flags.Set(name, value); err != nil {
			errs = append(errs, invalidValue(e.variable(name), flags.Lookup(name)))
			continue
		}
		errs = append(errs, flags.SetAnnotation(name, sourceAnnotation, []string{e.variable(name)}))
	}
	return errors.Join(errs...)
}

// hasAny reports whether the variable of one of the named flags has a value.
func (e environment) hasAny(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return e.value(name) != "" })
}

// hasSet reports whether the flag has its value from this environment.
func (e environment) hasSet(flag *pflag.Flag) bool {
	return slices.Contains(flag.Annotations[sourceAnnotation], e.variable(flag.Name))
}

func (e environment) variable(flag string) string {
	return string(e) + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

func (e environment) value(flag string) string { return os.Getenv(e.variable(flag)) }

func flagNames(flags *pflag.FlagSet) (names []string) {
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return names
}

func hasPasswordFlag(flags *pflag.FlagSet) bool {
	return flags.Changed("password") || flags.Changed("password-file")
}

func withoutPasswords(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "password" || name == "password-file" })
}

// variablesInUse returns the names of the variables that have set a flag.
func variablesInUse(flags *pflag.FlagSet) (variables []string) {
	flags.Visit(func(f *pflag.Flag) { variables = append(variables, f.Annotations[sourceAnnotation]...) })
	return variables
}
