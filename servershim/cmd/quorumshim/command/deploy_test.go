package command

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumwise/quorumwise/servershim/internal/testport"
)

// deployed are the files that start a shim or a gateway, or show what they export.
func deployed(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, pattern := range []string{"../../../deploy/*.*", "../../../deploy/Dockerfile"} {
		names, _ := filepath.Glob(pattern)
		if len(names) == 0 {
			t.Errorf("no files %s", pattern)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			files[filepath.Base(name)] = string(text)
		}
	}
	return files
}

func TestDeployedFlagsExist(t *testing.T) {
	for name, text := range deployed(t) {
		var args []string
		if _, line, ok := strings.Cut(text, "ExecStart=/usr/local/bin/quorumshim "); ok {
			line, _, _ = strings.Cut(line, "\n")
			args = strings.Fields(line)
		}
		for _, arg := range regexp.MustCompile(`(?m)^ +- (serve|gateway|--\S+)`).FindAllStringSubmatch(text, -1) {
			args = append(args, arg[1])
		}
		if len(args) == 0 {
			continue
		}
		cmd, flags, err := newCommand().Find(args)
		if err == nil {
			err = cmd.ParseFlags(flags)
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnitsRunOnlyOurCommandsAndNoShell(t *testing.T) {
	ours := regexp.MustCompile(`^[-+]*(?:/usr/bin/env +(?:\S+=\S+ +)*)?(?:/usr/local/bin/)?quorumshim ([a-z %-]+)$`)
	for name, text := range deployed(t) {
		for _, line := range regexp.MustCompile(`(?m)^Exec\w+=(.*)`).FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1) {
			words := ours.FindStringSubmatch(line[1])
			if words == nil {
				t.Errorf("%s: %s is not a plain call of quorumshim", name, line[0])
			} else if cmd, args, err := newCommand().Find(strings.Fields(words[1])); err != nil || cmd.ValidateArgs(args) != nil {
				t.Errorf("%s: quorumshim does not accept %q", name, words[1])
			}
		}
	}
}

func TestStopCommandsOfTheUnitsReportAFailure(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // It has no systemctl.
	t.Setenv("MAINPID", "5000000")
	expectExit(t, 3, "the leadership is not handed over: systemctl", "systemd-announce-stop", "quorumshim.service")
	expectExit(t, 3, "do not wait for other services: systemctl", "systemd-linger", "quorumshim-gateway-linger.service")
}

// A misspelled variable would be ignored.
func TestGatewaysEnvironmentFileNamesItsFlags(t *testing.T) {
	var known []string
	for _, name := range flagNames(newGatewayCommand().Flags()) {
		known = append(known, ownEnvironment.variable(name))
	}
	for _, variable := range regexp.MustCompile(`QUORUMSHIM_\w+`).FindAllString(deployed(t)["quorumshim-gateway.env"], -1) {
		if !slices.Contains(known, variable) {
			t.Errorf("%s sets no flag of the gateway", variable)
		}
	}
}

// An explicit mode would let a gateway serve plain text for members with TLS, although its user has not asked for that.
func TestShippedSettingsLeaveTheGatewaysModeToTheUser(t *testing.T) {
	files := deployed(t)
	for _, name := range []string{"quorumshim-gateway.env", "quorumshim-gateway.service", "quorumshim-gateway.tls.conf", "gateway-sidecar.yaml"} {
		if line := regexp.MustCompile(`(?m)^[^#\n]*(QUORUMSHIM_GRPC|--grpc).*`).FindString(files[name]); line != "" || files[name] == "" {
			t.Errorf("%s is missing, or sets the mode: %s", name, line)
		}
	}
}

// A template cannot include another unit, so it repeats the settings. Only its environment files differ.
func TestFurtherGatewayRunsLikeTheFirst(t *testing.T) {
	files := deployed(t)
	settings := func(name string) []string {
		_, service, _ := strings.Cut(files[name], "[Service]")
		service, _, _ = strings.Cut(service, "[Install]")
		return slices.DeleteFunc(regexp.MustCompile(`(?m)^\w+=.*`).FindAllString(service, -1), func(line string) bool {
			return line == "EnvironmentFile=/etc/quorumshim-gateway@%i.env"
		})
	}
	first, further := settings("quorumshim-gateway.service"), settings("quorumshim-gateway@.service")
	if len(first) == 0 || !slices.Equal(first, further) {
		t.Errorf("the first gateway has\n%q\nand a further one\n%q", first, further)
	}
}

// systemd gives a unit up after five failures in ten seconds, and the gateway's socket with it.
func TestUnitsAreStartedForEver(t *testing.T) {
	for name, text := range deployed(t) {
		isServer := strings.HasSuffix(name, ".service") && !strings.Contains(text, "\nType=oneshot\n")
		if isServer && !strings.Contains(text, "\nStartLimitIntervalSec=0\n") {
			t.Errorf("%s is given up when it can't start for some seconds", name)
		}
	}
}

// Installations keep keys and sockets anywhere, and add capabilities and commands in drop-ins.
func TestUnitsHideNoFileAndLimitNoCapability(t *testing.T) {
	restriction := regexp.MustCompile(`(?m)^(CapabilityBoundingSet|Private\w+|ProtectHome|ProtectProc|ProcSubset|InaccessiblePaths|IPAddressDeny|SocketBindDeny)=`)
	files := deployed(t)
	for _, name := range []string{"quorumshim.service", "quorumshim-gateway.service", "quorumshim-gateway@.service"} {
		if found := restriction.FindString(files[name]); found != "" {
			t.Errorf("%s: %s can break an existing installation", name, found)
		}
		if !strings.Contains(files[name], "\nRestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK\n") {
			t.Errorf("%s does not allow the address families in use", name)
		}
	}
}

func TestShimUnitOpensNoPortForTheCommandOfADropIn(t *testing.T) {
	if line := regexp.MustCompile(`(?m)^Environment=.*LISTEN=\S.*`).FindString(deployed(t)["quorumshim.service"]); line != "" {
		t.Errorf("%s would also apply to another ExecStart", line)
	}
}

// Without IPv4 the probes of Kubernetes would end the shim again and again.
func TestDeployedShimsListenWithIPv6(t *testing.T) {
	for name, text := range deployed(t) {
		if strings.Contains(text, "0.0.0.0:") {
			t.Errorf("%s: 0.0.0.0 is IPv4 alone", name)
		}
	}
}

// The gateway's manifest reaches etcd at 127.0.0.1, and other hosts reach it at another address.
func TestDeployedShimsListenOnEveryAddress(t *testing.T) {
	for name, text := range deployed(t) {
		startsShim := strings.Contains(text, "- serve\n") || strings.Contains(text, "bin/quorumshim serve")
		if startsShim && !regexp.MustCompile(`--listen[= ]:2378\s|QUORUMSHIM_LISTEN=:2378\s`).MatchString(text) {
			t.Errorf("%s lacks --listen :2378, so some clients would not be told of a drain", name)
		}
	}
}

func TestImageHoldsWhatIsBuilt(t *testing.T) {
	text := deployed(t)["Dockerfile"]
	words := regexp.MustCompile(`go build -o bin/ (\S+)\n.* -f (\S+) .* bin\n(?s:.*)COPY (\S+) .*/\nENTRYPOINT \["/(\S+)"\]`).FindStringSubmatch(text)
	if words == nil {
		t.Fatalf("no commands that build what it copies:\n%s", text)
	}
	for _, path := range words[1:3] {
		if _, err := os.Stat(filepath.Join("../../../..", path)); err != nil {
			t.Error(err)
		}
	}
	if program := filepath.Base(words[1]); words[3] != program || words[4] != program {
		t.Errorf("%s is built, %s copied, %s started", program, words[3], words[4])
	}
}

func TestDeployedMetricsExist(t *testing.T) {
	member, shim, gateway := listen(t, "", "", nil), testport.Free(t), testport.Free(t)
	dir := t.TempDir()
	newCA(t, dir, "shim")
	start(t, "serve", "--etcd-endpoint", member, "--listen", "127.0.0.1:0", "--metrics-listen", "127.0.0.1:"+shim, "--drain-time", "0",
		"--cert-file", filepath.Join(dir, "shim.pem"), "--key-file", filepath.Join(dir, "shim.key"))
	start(t, "gateway", "--grpc=false", "--endpoints", member, "--listen-addr", "127.0.0.1:0", "--metrics-listen", "127.0.0.1:"+gateway)
	files, ofClient := deployed(t), describeClientMetrics()
	eventually(t, func() error { // Some series exist only after the first check.
		var exported []byte
		for _, port := range []string{shim, gateway} {
			page, err := readPage("http://127.0.0.1:" + port + "/metrics")
			if err != nil {
				return err
			}
			exported = append(exported, page...)
		}
		var missing []error
		for name, text := range files {
			for _, metric := range regexp.MustCompile(`quorum(shim|wise)_\w+`).FindAllString(text, -1) {
				if !strings.Contains(ofClient, `"`+metric+`"`) && !regexp.MustCompile(`(?m)^`+metric+`[ {]`).Match(exported) {
					missing = append(missing, fmt.Errorf("%s: nothing exports %s", name, metric))
				}
			}
		}
		return errors.Join(missing...)
	})
}

// For the tag latest, Kubernetes would otherwise ignore the image that the user has built.
func TestDeployedPodsUseTheLocalImage(t *testing.T) {
	for name, text := range deployed(t) {
		if strings.Count(text, "image: ") != strings.Count(text, "imagePullPolicy: IfNotPresent") {
			t.Errorf("%s: an image lacks imagePullPolicy: IfNotPresent", name)
		}
	}
}

func TestDeployedPodsMountOnlyTheFilesTheyRead(t *testing.T) {
	for name, text := range deployed(t) {
		for _, mount := range regexp.MustCompile(`hostPath:[\s{]+path: ([^\s,]+)`).FindAllStringSubmatch(text, -1) {
			if !regexp.MustCompile(`(?m)--\S+=\S+/` + filepath.Base(mount[1]) + `$`).MatchString(text) {
				t.Errorf("%s mounts %s, which no flag names", name, mount[1])
			}
		}
	}
}

// A transfer can fail a write, so it belongs only to a shim that stops with etcd.
func TestOnlySidecarsAlwaysHandOver(t *testing.T) {
	files := deployed(t)
	for name, want := range map[string]bool{"sidecar.yaml": true, "bitnami-values.yaml": true, "daemonset.yaml": false} {
		if got := strings.Contains(files[name], "- --handover=always"); got != want {
			t.Errorf("%s has --handover=always: %v, want %v", name, got, want)
		}
	}
}

func TestDeployedShimsRestrictDraining(t *testing.T) {
	for name, text := range deployed(t) {
		startsShim := strings.Contains(text, "- serve\n") || strings.Contains(text, "bin/quorumshim serve")
		if startsShim && !strings.Contains(text, "--allow-drain=") && !strings.Contains(text, "\nEnvironment=QUORUMSHIM_ALLOW_DRAIN=") {
			t.Errorf("%s does not say who may drain the member", name)
		}
	}
}

// An advertised URL hides a dead member from etcdctl, so only those who need it should get it.
func TestNoDeployedGatewayAdvertisesAURL(t *testing.T) {
	setting := regexp.MustCompile(`(?m)^[^#\n]*(--advertise-client-url|QUORUMSHIM_ADVERTISE_CLIENT_URL)=.*`)
	for name, text := range deployed(t) {
		if line := setting.FindString(text); line != "" {
			t.Errorf("%s has: %s", name, line)
		}
	}
}
