package cgroup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// files is a fake of the cgroup file system. Its file "own" stands for /proc/self/cgroup.
type files map[string]string

func (f files) newCPU(t *testing.T) (*CPU, error) {
	tree := fstest.MapFS{}
	for name, text := range f {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	root := t.TempDir()
	if err := os.CopyFS(root, tree); err != nil {
		t.Fatal(err)
	}
	return newCPU(root, filepath.Join(root, "own"))
}

func TestFailureNamesCauseAndRemedy(t *testing.T) {
	for cause, machine := range map[string]files{
		"own: ":                             {},
		"lists no cpu controller":           {"own": "2:cpuacct:/\n"},
		filepath.Join("cpu", "unmounted"):   {"own": "1:cpu:/unmounted\n"},
		`is "cpuset pids", which lacks cpu`: {"own": "0::/\n", "cgroup.controllers": "", "cgroup.subtree_control": "cpuset pids\n"},
	} {
		_, err := machine.newCPU(t)
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "run as root") {
			t.Errorf("got %v, want %q and the remedy", err, cause)
		}
	}
}

func TestQuotaIsSetInBothVersions(t *testing.T) {
	v1 := files{"own": "1:cpu,cpuacct:/parent\n0::/\n", "cpu,cpuacct/parent/tasks": ""}
	v2 := files{
		"own":                                   "0::/parent/session\n",
		"cgroup.controllers":                    "cpu",
		"parent/cgroup.subtree_control":         "cpu pids\n",
		"parent/session/cgroup.subtree_control": "",
	}
	for _, tc := range []struct {
		machine       files
		quota         Quota
		setting, want string
	}{
		{v1, 30, "cpu.cfs_period_us", "10000"},
		{v1, 30, "cpu.cfs_quota_us", "3000"},
		{v1, Unlimited, "cpu.cfs_quota_us", "-1"},
		{v2, 30, "cpu.max", "3000 10000"},
		{v2, Unlimited, "cpu.max", "max 10000"},
	} {
		group, err := tc.machine.newCPU(t)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Base(filepath.Dir(group.dir)) != "parent" {
			t.Errorf("the cgroup is %s, want a child of parent", group.dir)
		}
		if err := group.SetQuota(tc.quota); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(filepath.Join(group.dir, tc.setting)); string(got) != tc.want {
			t.Errorf("%s is %q at a quota of %v, want %q", tc.setting, got, tc.quota, tc.want)
		}
	}
}
