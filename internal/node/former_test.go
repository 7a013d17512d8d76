package node

import (
	"strings"
	"testing"
)

// A node that has found nobody since it was started says so, and what to do.
func TestLostNodeSaysSo(t *testing.T) {
	dir := t.TempDir()
	n1 := testNode(t, Config{Name: "n1", Partitions: 8, Replicas: 2})
	n2 := testNode(t, Config{Name: "n2", Dir: dir, Join: []string{n1.Info().Addr}})
	settled(t, n1, n2)
	if why := n2.core.Load().view.Isolated(); why != "" {
		t.Errorf("n2 has n1: %s", why)
	}
	for _, n := range []*Node{n1, n2} {
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	c := testNode(t, Config{Name: "n2", Dir: dir}).core.Load()
	if why := c.view.Isolated(); !strings.Contains(why, "--join ADDR") {
		t.Errorf("nobody is there: %q", why)
	}
}
