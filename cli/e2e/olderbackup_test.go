package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// restoreOlderBackups restores a chain that the older binary has made of its own cluster, and one that this binary has.
func restoreOlderBackups(t *testing.T, old string) {
	from, dir := mixedNodes(t, 1, old)[0], t.TempDir()
	for _, binary := range []string{old, "ringcore"} {
		backUp := func(args ...string) {
			if out, err := exec.Command(binary, append([]string{"backup", "--endpoint", "http://" + from.http}, args...)...).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", binary, err, out)
			}
		}
		full, next := filepath.Join(dir, "full"), filepath.Join(dir, "next")
		for _, key := range []string{"kept", "changed", "deleted"} {
			from.ok("kv", "put", key, "1")
		}
		backUp(full)
		from.ok("kv", "put", "changed", "2")
		from.ok("kv", "delete", "deleted")
		backUp(next, "--base", full)
		to := startProcess(t, "to", "--partitions", "8")
		to.ok("restore", next)
		if _, _, code := to.ringcore("kv", "get", "deleted"); code == 0 || to.ok("kv", "get", "kept")+to.ok("kv", "get", "changed") != "12" {
			t.Errorf("from a backup by %s: %s", binary, to.ok("kv", "export", "--all"))
		}
		from.ok("restore", next, "--merge") // into the older node
		dir = t.TempDir()
	}
}
