package command

// Without --grpc or --grpc=false, the gateway forwards calls. If that would drop TLS or lend a certificate, it does not
// guess what the user wants, and prints the commands to choose from.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quorumwise/quorumwise/membership/endpoint"
)

// settings has the values of flags by their names.
type settings map[string]string

// modeChoice is a set-up that the user can ask for.
type modeChoice struct {
	purpose string
	changes settings // An empty value stands for the flag's default.
}

// requireSafeDefault fails if the user has not chosen a mode, and forwarding would give clients more access than etcd does.
func (o *gatewayOptions) requireSafeDefault(flags *pflag.FlagSet, hasTLSMembers bool) error {
	if flags.Changed("grpc") || !hasTLSMembers {
		return nil
	}
	if o.connection.files.Cert != "" {
		return o.offer(flags, "every client of the gateway would act with the certificate in --cert at etcd",
			o.relayChoice(), o.noCertificateChoice(), o.lendingChoice())
	}
	if o.grpc.server.Cert == "" {
		return o.offer(flags, "the members speak TLS, but the gateway has no --cert-file, and would serve plain text",
			o.serverTLSChoice(), o.relayChoice(), o.plainTextChoice())
	}
	return nil
}

func (o *gatewayOptions) serverTLSChoice() modeChoice {
	return modeChoice{"Clients use TLS, and the gateway forwards their calls. It needs a certificate for the address that they dial", o.withServerTLS(settings{})}
}

func (o *gatewayOptions) noCertificateChoice() modeChoice {
	return modeChoice{
		"If etcd requires no client certificates, clients use TLS, and the gateway forwards their calls without one",
		o.withServerTLS(settings{"cert": "", "key": "", "lend-certificate": ""}),
	}
}

func (o *gatewayOptions) relayChoice() modeChoice {
	changes := settings{"grpc": "false", "trusted-ca-file": ""}
	for _, name := range grpcOnlyFlags {
		changes[name] = ""
	}
	return modeChoice{"The gateway relays TCP, so clients keep their own TLS and certificates. A failover holds their connections for up to 7 s, and then closes them", changes}
}

func (o *gatewayOptions) lendingChoice() modeChoice {
	changes := o.withServerTLS(settings{"grpc": "true", "lend-certificate": "true"})
	if o.grpc.server.CA == "" {
		changes["trusted-ca-file"] = cmp.Or(o.connection.files.CA, "ca.pem")
	}
	return modeChoice{"Every client with a certificate of the CA in --trusted-ca-file gets the permissions of --cert, and the gateway forwards its calls", changes}
}

func (o *gatewayOptions) plainTextChoice() modeChoice {
	return modeChoice{
		"Clients use plain text, and the gateway forwards their calls. Their passwords and data reach it unencrypted",
		settings{"grpc": "true", "trusted-ca-file": "", "key-file": "", "lend-certificate": ""},
	}
}

// withServerTLS adds the names of the files that the manual has the user issue, unless the gateway has a certificate.
func (o *gatewayOptions) withServerTLS(changes settings) settings {
	if o.grpc.server.Cert == "" {
		maps.Copy(changes, settings{"cert-file": "server.pem", "key-file": "server.key", "trusted-ca-file": ""})
	}
	return changes
}

func (o *gatewayOptions) offer(flags *pflag.FlagSet, problem string, choices ...modeChoice) error {
	common := o.shownLogin()
	if o.connection.files.CA == "" && o.grpc.server.CA != "" {
		common["cacert"] = o.grpc.server.CA // Without a mode, --trusted-ca-file may have been meant as in "etcd gateway".
	}
	lines := []string{problem + ". Choose one of these commands, of which the first is the safest:"}
	for i, choice := range choices {
		maps.Copy(choice.changes, common)
		lines = append(lines, "", fmt.Sprintf("%d. %s:", i+1, choice.purpose), "   "+commandLine(flags, choice.changes))
	}
	if len(variablesInUse(flags)) > 0 {
		lines = append(lines, "", "In a settings file, write a flag such as --grpc=false as QUORUMSHIM_GRPC=false.")
	}
	return errors.New(strings.Join(lines, "\n"))
}

// shownLogin returns the flags for the gateway's login, with a placeholder for its password.
func (o *gatewayOptions) shownLogin() settings {
	if o.connection.user == "" {
		return settings{"user": "", "password": "", "password-file": ""} // An unused --password-file may be the password.
	}
	if o.connection.passwordFile != "" {
		return settings{"user": o.connection.user, "password": ""}
	}
	return settings{"user": o.connection.user, "password": "PASSWORD"}
}

// commandLine returns the gateway's command with all settings that are in effect, after the changes.
func commandLine(flags *pflag.FlagSet, changes settings) string {
	words := []string{"quorumshim", "gateway"}
	flags.VisitAll(func(flag *pflag.Flag) {
		value, isChanged := changes[flag.Name]
		switch {
		case isChanged && value == "" && ownEnvironment.value(flag.Name) != "":
			words = append(words, argument(flag, strings.Trim(flag.DefValue, "[]"))) // That overrides the variable. A list has brackets.
		case isChanged && value != "":
			words = append(words, argument(flag, value))
		case !isChanged && isInEffect(flag):
			words = append(words, argument(flag, shownValue(flag)))
		}
	})
	return strings.Join(words, " ")
}

func isInEffect(flag *pflag.Flag) bool { return flag.Value.String() != flag.DefValue }

// shownValue leaves out the user and password of an endpoint.
func shownValue(flag *pflag.Flag) string {
	value := strings.Join(publicValues(flag), ",")
	if !slices.Contains(endpointFlags, flag.Name) || !strings.Contains(value, "@") {
		return value
	}
	endpoints, _ := endpoint.ParseList(value) // An invalid list has to be written again anyway.
	var addresses []string
	for _, e := range endpoints {
		addresses = append(addresses, e.String())
	}
	return strings.Join(addresses, ",")
}

// shellWord matches the values that a shell leaves as they are.
var shellWord = regexp.MustCompile(`^[\w./:,@%+=-]*$`)

func argument(flag *pflag.Flag, value string) string {
	if value == flag.NoOptDefVal && value != "" {
		return "--" + flag.Name
	}
	if !shellWord.MatchString(value) {
		value = "'" + strings.ReplaceAll(printable(value), "'", `'\''`) + "'"
	}
	return "--" + flag.Name + "=" + value
}
