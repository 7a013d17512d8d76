package files

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// mountPoints are the folders of a data directory on which a volume may be mounted.
var mountPoints = []string{
	"clusters", "clusters/*", "clusters/*/raft", "clusters/*/vnodes", "clusters/*/vnodes/log", "clusters/*/vnodes/_consensus",
	"clusters/*/vnodes/kv", "clusters/*/vnodes/kv/hints",
}

// mishap is what happens to a volume.
type mishap string

const (
	absent    mishap = "absent"    // its mount point is empty for good
	returning mishap = "returning" // the nodes run without it for a while
	old       mishap = "old"       // it is set back to a copy from an earlier run
)

type mountCase struct {
	point  string
	mishap mishap
	crash  bool // the nodes are killed before it, and not stopped
	scope  scope
}

// A volume at each level of the data directory meets each mishap, after a clean stop and after a crash, on one, two and all
// nodes. No read is stale, and no acknowledged write is lost before the operator has accepted that. One node of three
// heals by itself, and volumes that return lose nothing.
//
// make soak NAME=mounts runs all cases. Otherwise each mount point gets one, which the seed chooses.
func TestMounts(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	r := testenv.Rand(t)
	for _, point := range mountPoints {
		cases := mountCases(point)
		if !testenv.Soaking() {
			cases = cases[r.IntN(len(cases)):][:1]
		}
		for _, c := range cases {
			t.Run(c.name(), func(t *testing.T) {
				t.Parallel()
				story(t, c.scope.nodes, c.run)
			})
		}
	}
}

func mountCases(point string) (cases []mountCase) {
	needsOthers := strings.HasSuffix(point, "hints")
	for _, in := range append([]scope{{"two of three", 3, 2}}, scopes...) {
		if needsOthers && in.nodes == 1 {
			continue
		}
		for _, m := range []mishap{absent, returning, old} {
			cases = append(cases, mountCase{point, m, false, in}, mountCase{point, m, true, in})
		}
	}
	return cases
}

func (c mountCase) name() string {
	end := "stop"
	if c.crash {
		end = "crash"
	}
	return fmt.Sprintf("%s,%s,%s,%s", strings.ReplaceAll(filepath.Base(c.point), "*", "cluster"), c.mishap, end, c.scope.name)
}

func (c mountCase) run(s *site) {
	if strings.HasSuffix(c.point, "hints") {
		s.keepHints()
	}
	victims := s.members[len(s.members)-c.scope.victims:]
	var copies map[string]string
	if c.mishap == old {
		copies = c.copyInEarlierRun(s, victims)
	}
	c.end(s, victims)
	var mounts []func()
	for _, n := range victims {
		if c.mishap == old {
			s.replace(one(s.t, s.Dir(n), c.point), one(s.t, copies[n.Name()], c.point))
		} else {
			mounts = append(mounts, s.unmount(n, c.point))
		}
	}
	if c.mishap == returning {
		s.runWithoutAdvice(victims)
		for _, mount := range mounts {
			mount()
		}
	}
	othersSuffice := c.scope.victims == 1 && c.scope.nodes > 1
	c.judge(&operator{site: s, mayLose: c.mishap != returning && !othersSuffice})
}

// copyInEarlierRun returns copies of the victims' data directories by name. The nodes then flush further writes.
func (c mountCase) copyInEarlierRun(s *site, victims []*node.Node) map[string]string {
	copies := make(map[string]string)
	for _, n := range victims {
		s.Stop(n)
		copies[n.Name()] = s.copyOf(s.Dir(n))
		s.Restart(n)
	}
	s.awaitWrites()
	s.changeMetadata(s.Node(0))
	for _, n := range victims {
		s.Restart(n)
	}
	return copies
}

// end stops or kills the victims, right after writes that are not flushed yet.
func (c mountCase) end(s *site, victims []*node.Node) {
	for _, n := range s.Nodes() { // or a crash takes the last 100 ms from state.json
		s.Must(n.Parts().Meta.Persist())
	}
	s.awaitWrites()
	// This is a limit in docs/maintainers/protocols/files.md: for some seconds, the commit log has no receipt for the newest writes.
	if strings.HasSuffix(c.point, "/log") && c.mishap == old {
		time.Sleep(11 * time.Second)
	}
	for _, n := range victims {
		if c.crash {
			s.Crash(n)
		} else {
			s.Stop(n)
		}
	}
}

// runWithoutAdvice runs those of the nodes that start for 25 s, under reads and writes, and stops them.
func (s *site) runWithoutAdvice(nodes []*node.Node) {
	for _, n := range nodes {
		if _, err := s.TryRestart(n); err != nil {
			s.Logf("%s does not start: %v", n.Name(), err)
		}
	}
	for range 2 {
		time.Sleep(12 * time.Second)
		s.noteStops()
		_ = s.read() // only wrong answers count
		s.write()
	}
	for _, n := range nodes {
		_ = s.TryStop(n) // it may report the damage again
	}
}

// judge has the operator follow the advice, and checks where that leads.
func (c mountCase) judge(o *operator) {
	loss := o.restore()
	switch {
	case loss != "" && o.mayLose && strings.Contains(loss, "metadata is lost"):
		return
	case loss != "":
		o.t.Fatalf("after %q, the advice ends in: %s", o.acted, loss)
	case slices.Contains(o.acted, acceptTheLoss) && !o.mayLose:
		o.t.Fatalf("the operator had to accept a loss: %q", o.acted)
	case c.scope.victims == 1 && c.scope.nodes > 1 && len(o.acted) > 0:
		o.t.Fatalf("the cluster has not healed by itself: %q", o.acted)
	}
	o.wantHealed()
}
