package main

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testenv"
)

// TestForceOutOfAnUnseenNode: a script that says nothing of whether n2 is stopped asks the one node that does not
// reach it. The third does, so n2 stays; and goes when it is dead.
func TestForceOutOfAnUnseenNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	c := newCluster(t, 3, true, false)
	n1, n2 := c.nodes[0], c.nodes[1]
	c.lan.set(lanNode(0), lanNode(1), cut)
	c.lan.set(lanNode(1), lanNode(0), cut)
	until(t, "n1 does not see n2", func() error {
		if membersAt(t, n1)["n2"].Up {
			return errors.New("it does")
		}
		return nil
	})
	forceOut := func() (int, string) {
		status, body, err := n1.post("/v1/cluster/force-remove", `{"node":"n2"}`)
		if err != nil {
			t.Fatal(err)
		}
		return status, body
	}
	for range 5 { // each asks n2 for a second: longer than gossip takes to give a node up
		if status, body := forceOut(); status == http.StatusOK {
			t.Fatalf("n2 runs, and is forced out: %s", body)
		} else if !strings.Contains(body, "say that it is stopped") && !strings.Contains(body, "not_leader") && !strings.Contains(body, "unavailable") {
			t.Errorf("%d %s", status, body)
		}
	}
	n2.kill()
	until(t, "n2 is taken for stopped", func() error {
		if status, body := forceOut(); status != http.StatusOK {
			return errors.New(body)
		}
		return nil
	})
}
