package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// tool is a program that not every machine has.
func tool(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("there is no %s here", name)
	}
	return path
}

// TestAlerts: Prometheus takes the rules, and they alert when they should.
func TestAlerts(t *testing.T) {
	promtool := tool(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "../../deploy/alerts.yaml"}, {"test", "rules", "alerts_test.yaml"}} {
		if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

// TestServices: systemd has nothing to say against the units, and they leave the node's settings to its file.
func TestServices(t *testing.T) {
	verify := tool(t, "systemd-analyze")
	for _, name := range []string{"ringcore.service", "ringcore-archiver.service", "ringcore-follower.service"} {
		text, err := os.ReadFile("../../deploy/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "--data-dir") {
			t.Error("the unit's --data-dir counts before the file's data_dir")
		}
		unit := filepath.Join(t.TempDir(), name) // with a program that is there
		if err := os.WriteFile(unit, []byte(strings.ReplaceAll(string(text), "/usr/bin/ringcore", "/bin/true")), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), verify, "verify", "--man=no", unit).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}

// TestCompose: docker compose takes the file, and builds the image once.
func TestCompose(t *testing.T) {
	text, err := os.ReadFile("../../deploy/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(string(text), "dockerfile:"); n != 1 {
		t.Errorf("the image is built by %d services", n)
	}
	compose := tool(t, "docker-compose")
	if out, err := exec.CommandContext(t.Context(), compose, "-f", "../../deploy/compose.yaml", "config", "-q").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestPackageStopsService: when the package is removed its service stops, and an upgrade leaves it running.
func TestPackageStopsService(t *testing.T) {
	for _, x := range []struct{ script, args, want string }{
		{"preremove.sh", "remove", "disable --now ringcore-archiver.service ringcore-follower.service ringcore.service\n"},
		{"preremove.sh", "upgrade 2.0", ""},
		{"postremove.sh", "remove", "daemon-reload\n"},
	} {
		dir := t.TempDir()
		called := filepath.Join(dir, "called")
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho \"$@\" >>"+called+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "/bin/sh", append([]string{"../../deploy/" + x.script}, strings.Fields(x.args)...)...)
		cmd.Env = []string{"PATH=" + dir + ":/usr/bin:/bin"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s %s: %v: %s", x.script, x.args, err, out)
		}
		got, _ := os.ReadFile(called) // there is none if nothing was called
		if string(got) != x.want {
			t.Errorf("%s %s calls systemctl %q, want %q", x.script, x.args, got, x.want)
		}
	}
}
