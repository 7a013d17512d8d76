package serve

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcore/ringcore"
)

// TestDevFolders: what the folders tell decides who begins and whom the others ask.
func TestDevFolders(t *testing.T) {
	dir := t.TempDir()
	identity := func(name, text string) {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name, "node.json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := devOptions{nodes: 4, dir: dir, basePort: 7400, node: ringcore.Config{Storage: "disk", Partitions: 64, Replicas: 3}}
	joins := func() (map[string][]string, []string) {
		configs, left, err := o.configs()
		if err != nil {
			t.Fatal(err)
		}
		m := map[string][]string{}
		for _, c := range configs {
			m[c.Name] = c.Join
		}
		return m, left
	}
	const a1, a2, a3 = "127.0.0.1:7400", "127.0.0.1:7410", "127.0.0.1:7420"
	got, left := joins()
	if diff := cmp.Diff(map[string][]string{"n1": nil, "n2": {a1}, "n3": {a1}, "n4": {a1}}, got); diff != "" || left != nil {
		t.Error("empty:", diff, left)
	}
	identity("n1", `{}`)
	identity("n2", `{}`)
	identity("n3", `{}`)
	got, _ = joins()
	if diff := cmp.Diff(map[string][]string{"n1": nil, "n2": {a1, a3}, "n3": {a1, a2}, "n4": {a1, a2, a3}}, got); diff != "" {
		t.Error("again:", diff)
	}
	identity("n1", `{"left":true}`)
	got, left = joins()
	if diff := cmp.Diff(map[string][]string{"n2": nil, "n3": {a2}, "n4": {a2, a3}}, got); diff != "" || len(left) != 1 || left[0] != "n1" {
		t.Error("n1 has left:", diff, left)
	}
	if err := os.RemoveAll(filepath.Join(dir, "n1")); err != nil {
		t.Fatal(err)
	}
	got, _ = joins()
	if diff := cmp.Diff(map[string][]string{"n1": {a2, a3}, "n2": nil, "n3": {a2}, "n4": {a2, a3}}, got); diff != "" {
		t.Error("n1 begins anew:", diff)
	}
}
