package files

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// scope says on which nodes harm is done.
type scope struct {
	name           string
	nodes, victims int
}

var scopes = []scope{{"one of three", 3, 1}, {"all three", 3, 3}, {"lone node", 1, 1}}

// Each kind of file meets each harm, on one node of three, on all three, and on a lone node. No answer is ever wrong, and
// the metadata keeps one history. One node of three heals by itself, unless it lacks its identity or has another's files.
// Otherwise the printed advice leads to a healthy cluster, in which only an accepted loss has cost records.
//
// make soak NAME=files runs all cases. Otherwise each kind gets one, which the seed chooses.
func TestSweep(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	r := testenv.Rand(t)
	for _, k := range kinds {
		if k.byTest != "" {
			continue
		}
		var cases []sweepCase
		for _, h := range harms {
			for _, in := range scopes {
				if c := (sweepCase{k, h, in}); c.isPossible() {
					cases = append(cases, c)
				}
			}
		}
		if !testenv.Soaking() {
			cases = cases[r.IntN(len(cases)):][:1]
		}
		for _, c := range cases {
			t.Run(fmt.Sprintf("%s,%s,%s", k.name(), c.harm.name, c.scope.name), func(t *testing.T) {
				t.Parallel()
				story(t, c.scope.nodes, c.run)
			})
		}
	}
}

type sweepCase struct {
	kind  kind
	harm  harm
	scope scope
}

func (c sweepCase) isPossible() bool {
	needsOthers := strings.Contains(c.kind.path, "hints") || strings.Contains(c.kind.path, "_consensus")
	return (c.harm.folders || !c.kind.folder) && (c.scope.nodes > 1 || !needsOthers)
}

func (c sweepCase) run(s *site) {
	if c.kind.prepare != nil {
		c.kind.prepare(s)
	}
	for _, n := range s.Nodes() { // or a crash takes the last 100 ms from state.json, and recover needs --accept-loss
		s.Must(n.Parts().Meta.Persist())
	}
	s.write()
	// The newest writes are only in the two logs, and if every copy of those is harmed, nothing can tell that they were
	// there. Within this time they are applied, and the commit log has a receipt.
	if strings.Contains(c.kind.path, "/log/") || strings.Contains(c.kind.path, "_consensus") {
		time.Sleep(11 * time.Second)
	}
	hasCopies := c.scope.victims < c.scope.nodes
	o := &operator{site: s, mayLose: c.kind.records && !hasCopies, mayAccept: strings.Contains(c.kind.path, "_consensus") && !hasCopies}
	victims := s.members[len(s.members)-c.scope.victims:]
	if c.harm.running {
		c.harmRunning(s, victims)
	} else {
		o.putBack = c.harmStopped(s, victims)
	}
	loss := o.restore()
	switch {
	case loss != "" && !o.mayLose:
		s.t.Fatalf("nothing should be lost: %s", loss)
	case loss != "": // the metadata
		return
	case hasCopies && len(o.acted) > 0 && c.kind.path != "node.json" && c.harm.name != "foreign":
		s.t.Fatalf("the cluster has not healed by itself: %q", o.acted)
	}
	s.wantHealed()
	for _, n := range s.Nodes() {
		wantKnownKinds(s.t, s.Dir(n))
	}
	if c.scope.nodes > 1 && len(s.away) == 0 {
		s.wantCounted()
	}
}

// harmRunning goes on writing for a minute after the harm. A crash then shows whether those writes are on the disk.
func (c sweepCase) harmRunning(s *site, victims []*node.Node) {
	for _, n := range victims {
		c.kind.plantIn(s, s.Dir(n))
		c.harmFiles(s, s.Dir(n), "")
	}
	for range 4 {
		s.write()
		time.Sleep(15 * time.Second)
		s.noteStops()
		_ = s.read() // only wrong answers count
	}
	for _, n := range victims {
		s.Crash(n)
	}
}

// harmStopped stops or kills the victims first. If it mixes up their identities or whole folders, it returns how to undo that.
func (c sweepCase) harmStopped(s *site, victims []*node.Node) (putBack func(*node.Node)) {
	end := s.Stop
	if testenv.Rand(s.t).IntN(2) == 0 {
		end = s.Crash
	}
	for _, n := range victims {
		end(n)
		c.kind.plantIn(s, s.Dir(n))
		wantKnownKinds(s.t, s.Dir(n))
	}
	if c.harm.name != "foreign" {
		for _, n := range victims {
			c.harmFiles(s, s.Dir(n), "")
		}
		return nil
	}
	own := make(map[string]string)
	for _, n := range victims {
		own[n.Name()] = s.copyOf(s.Dir(n))
	}
	for i, n := range victims {
		if len(victims) > 1 {
			c.harmFiles(s, s.Dir(n), own[victims[(i+1)%len(victims)].Name()])
		} else {
			c.harmFiles(s, s.Dir(n), c.otherDir(s))
		}
	}
	if !c.kind.folder && c.kind.path != "node.json" {
		return nil
	}
	return func(n *node.Node) { s.replace(s.Dir(n), own[n.Name()]) }
}

// otherDir returns a copy of another node's data directory. For a lone node, that is one of another cluster.
func (c sweepCase) otherDir(s *site) string {
	if c.scope.nodes == 1 {
		s = newSite(s.t, s.Site(1, config()))
		if c.kind.prepare != nil {
			c.kind.prepare(s)
		}
	}
	other := s.members[0]
	s.Stop(other)
	dir := s.copyOf(s.Dir(other))
	c.kind.plantIn(s, dir)
	if c.scope.nodes > 1 {
		s.Restart(other)
	}
	return dir
}

// harmFiles harms all files of the kind in dir. otherDir is "" unless the harm needs another node's files.
func (c sweepCase) harmFiles(s *site, dir, otherDir string) {
	paths := c.kind.find(dir)
	if len(paths) == 0 {
		s.t.Fatalf("%s has no %s", dir, c.kind.path)
	}
	for i, path := range paths {
		var other content
		if otherDir != "" {
			others := c.kind.find(otherDir)
			var err error
			other, err = contentOf(others[i%len(others)])
			s.Must(err)
		}
		s.Logf("%s: %s", c.harm.name, path)
		s.Must(c.harm.do(testenv.Rand(s.t), path, other))
	}
}

// copyOf returns a copy of a folder.
func (s *site) copyOf(dir string) string {
	to := testenv.MemoryDir(s.t)
	s.replace(to, dir)
	return to
}

// replace makes the file or folder at path a copy of another.
func (s *site) replace(path, by string) {
	c, err := contentOf(by)
	s.Must(err)
	s.Must(c.put(path))
}
