//go:build acceptance && linux

package acceptance

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const repositoryRoot = "../.."

// layout says where a format puts each kind of file.
type layout struct{ program, licenses, docs, man, bash, zsh, fish string }

var (
	debLayout = layout{
		program: "usr/bin/quorumshim", licenses: "usr/share/licenses/quorumshim", docs: "usr/share/doc/quorumshim", man: "usr/share/man/man1",
		bash: "usr/share/bash-completion/completions/quorumshim",
		zsh:  "usr/share/zsh/vendor-completions/_quorumshim",
		fish: "usr/share/fish/vendor_completions.d/quorumshim.fish",
	}
	archiveLayout = layout{
		program: "quorumshim", licenses: "licenses", docs: ".", man: "man",
		bash: "completions/quorumshim.bash", zsh: "completions/quorumshim.zsh", fish: "completions/quorumshim.fish",
	}
)

func TestInstalledContents(t *testing.T) {
	deb, archive := newInstallation(t), newInstallation(t)
	deb.run("dpkg-deb", "--extract", deb.deb, ".") // The dpkg of a minimal system would leave out the docs.
	archive.run("tar", "-xf", archive.archive, "--strip-components=1")
	for name, check := range map[string]func(*installation, layout){
		"licences": checkLicenses, "links": checkLinks, "help": checkHelp, "examples": checkExamples,
	} {
		t.Run("deb/"+name, func(t *testing.T) { check(&installation{t: t, root: deb.root}, debLayout) })
		t.Run("archive/"+name, func(t *testing.T) { check(&installation{t: t, root: archive.root}, archiveLayout) })
	}
	// An rpm's header lists its directories and file names without compression.
	rpm := contentOf(t, hostFile(t, ".rpm"))
	for _, file := range deb.find("usr", "*") {
		dir, name := filepath.Split(strings.Replace(file, "zsh/vendor-completions", "zsh/site-functions", 1))
		if !strings.Contains(rpm, dir+"\x00") || !strings.Contains(rpm, name+"\x00") {
			t.Errorf("the rpm lacks %s%s", dir, name)
		}
	}
}

// find returns the files below dir whose name matches a pattern.
func (i *installation) find(dir, pattern string) []string {
	return strings.Fields(i.run("find", dir, "-type", "f", "-name", pattern))
}

// checkLicenses compares with the source of each module that the program says it contains.
func checkLicenses(i *installation, l layout) {
	info, err := buildinfo.ReadFile(i.path(l.program))
	must(i.t, err)
	args := []string{"list", "-m", "-f", "{{.Path}} {{.Dir}}", info.Main.Path}
	for _, module := range info.Deps {
		args = append(args, module.Path)
	}
	modules, err := exec.Command("go", args...).Output()
	must(i.t, err)
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	must(i.t, err)
	legal := regexp.MustCompile(`^(LICEN[CS]E|COPYING|NOTICE)`)
	for line := range strings.Lines(string(modules) + "go " + string(goroot)) {
		module, source, _ := strings.Cut(strings.TrimSpace(line), " ")
		shipped := make(map[string]bool)
		for _, file := range i.find(filepath.Join(l.licenses, module), "*") {
			shipped[contentOf(i.t, i.path(file))] = true
		}
		entries, err := os.ReadDir(source)
		must(i.t, err)
		for _, entry := range entries {
			if legal.MatchString(entry.Name()) && !shipped[contentOf(i.t, filepath.Join(source, entry.Name()))] {
				i.t.Errorf("%s of %s is missing", entry.Name(), module)
			}
		}
	}
	i.t.Logf("checked Go and %d modules", len(info.Deps))
}

func checkLinks(i *installation, l layout) {
	code := regexp.MustCompile("(?s)```.*?```|`[^`]*`")
	link := regexp.MustCompile(`(?m)(?:\]\(|^\[[^^\]]+\]: +|(?:src|href)=")([^\s)"#]+)`)
	var checked int
	for _, page := range i.find(l.docs, "*.md") {
		for _, match := range link.FindAllStringSubmatch(code.ReplaceAllString(contentOf(i.t, i.path(page)), ""), -1) {
			if strings.Contains(match[1], ":") {
				continue
			}
			checked++
			if _, err := os.Stat(filepath.Join(i.root, filepath.Dir(page), match[1])); err != nil {
				i.t.Errorf("%s has a dead link to %s", page, match[1])
			}
		}
	}
	if checked == 0 {
		i.t.Error("no page has a relative link")
	}
	i.t.Logf("checked %d links", checked)
}

func checkHelp(i *installation, l layout) {
	flagOrVariable := regexp.MustCompile(`--[a-z-]+|[A-Z]+_[A-Z_*]+`)
	for _, name := range []string{"quorumshim", "quorumshim-serve", "quorumshim-gateway", "quorumshim-status", "quorumshim-drain"} {
		page := i.run("gzip", "-dc", filepath.Join(l.man, name+".1.gz"))
		help := i.run(i.path(l.program), append(strings.Split(name, "-")[1:], "--help")...)
		for _, word := range flagOrVariable.FindAllString(help, -1) {
			if !strings.Contains(page, word) {
				i.t.Errorf("the man page %s lacks %s", name, word)
			}
		}
	}
	for shell, file := range map[string]string{"bash": l.bash, "zsh": l.zsh, "fish": l.fish} {
		if contentOf(i.t, i.path(file)) != i.run(i.path(l.program), "completion", shell) {
			i.t.Errorf("%s is not the program's completion for %s", file, shell)
		}
	}
}

func checkExamples(i *installation, l layout) {
	for _, name := range []string{
		"servershim/deploy/alerts.yaml", "servershim/deploy/prometheus.yaml", "servershim/deploy/dashboard.json",
		"servershim/deploy/daemonset.yaml", "servershim/deploy/sidecar.yaml", "servershim/deploy/bitnami-values.yaml",
		"servershim/deploy/etcd-gateway.yaml", "servershim/deploy/etcd-gateway-2.yaml",
		"servershim/deploy/quorumshim.env", "servershim/deploy/gateway-sidecar.yaml", credentialsExample,
	} {
		if contentOf(i.t, filepath.Join(i.root, l.docs, name)) != contentOf(i.t, filepath.Join(repositoryRoot, name)) {
			i.t.Errorf("%s differs from its source", name)
		}
	}
}

// The step image builds the image. This test compares the licences that it copies with those of the deb.
func TestInstalledImageHasTheLicences(t *testing.T) {
	i := newInstallation(t)
	i.installDeb()
	config := regexp.MustCompile(`dockerfile: (\S+)\s+extra_files: \[([^\s,\]]+)`).FindStringSubmatch(contentOf(t, filepath.Join(repositoryRoot, ".goreleaser.yaml")))
	if config == nil {
		t.Fatal(".goreleaser.yaml gives the Dockerfile no extra files")
	}
	dockerfile, extra := config[1], config[2]
	if line := "COPY " + extra + " /" + debLayout.licenses; !strings.Contains(contentOf(t, filepath.Join(repositoryRoot, dockerfile)), line) {
		t.Errorf("%s lacks %s", dockerfile, line)
	}
	copied, err := filepath.Abs(filepath.Join(repositoryRoot, extra))
	must(t, err)
	i.run("diff", "-r", copied, debLayout.licenses)
}
