package placement

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

var small = node.Config{Partitions: 8}

// keys are enough to reach all of 16 partitions.
const keys = 100

func (c cluster) post(path, body string, status int, words ...string) {
	c.t.Helper()
	resp, text := c.Request(c.Node(0), "POST", "/v1/cluster/"+path, body, "Content-Type", "application/json")
	if resp.StatusCode != status {
		c.t.Fatalf("%s %s: status %d, want %d: %s", path, body, resp.StatusCode, status, text)
	}
	c.Must(testcluster.Mentions(text, words...))
}

func (c cluster) leadNear() { c.post("set", `{"leader_zones":["a","b"],"commit":true}`, 200) }

// leads counts partitions by the name of their leader.
type leads map[string]int

func (c cluster) leads() leads {
	all := leads{}
	for _, n := range c.Nodes() {
		groups, _ := n.Parts().Vnodes.Groups()
		for _, g := range groups {
			if g.Leads {
				all[n.Name()]++
			}
		}
	}
	return all
}

// awaitLeads sends no request: idle groups must move by themselves.
func (c cluster) awaitLeads(want leads) {
	c.t.Helper()
	testcluster.Within(c.t, 30*time.Second, fmt.Sprint("the leaders are ", want), func() error {
		if got := c.leads(); !maps.Equal(got, want) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

func (c cluster) status() admin.StatusView {
	s, err := c.Node(0).Admin().Status(c.t.Context())
	c.Must(err)
	return s
}

func (c cluster) plan() admin.PlanView {
	p, err := c.Node(0).Admin().Plan(c.t.Context())
	c.Must(err)
	return p
}

func (c cluster) p90(call func(key string)) time.Duration {
	var took []time.Duration
	for i := range keys {
		took = append(took, timed(func() { call(testcluster.Key(i)) }))
	}
	slices.Sort(took)
	return took[keys*9/10]
}

// sent is what all nodes have sent.
func (c cluster) sent() (sum sim.Traffic) {
	for _, n := range c.Nodes() {
		sent := c.Machine(n).Sent()
		sum.Writes += sent.Writes
		sum.Bytes += sent.Bytes
	}
	return sum
}

// idleWrites counts what the nodes send in ten seconds.
func (c cluster) idleWrites() int {
	before := c.sent().Writes
	time.Sleep(10 * time.Second)
	return c.sent().Writes - before
}

func TestLeaderZonesKeepCommandsNear(t *testing.T) {
	measure := func(g sim.Geography, prepare func(cluster)) map[string]time.Duration {
		p90 := make(map[string]time.Duration)
		story(t, small, func(c cluster) {
			cl := c.Client(client.Config{})
			c.Fill(keys, "v")
			prepare(c)
			p90["node"] = c.p90(func(key string) { c.PutAt(c.Node(0), key, "v") })
			p90["client"] = c.p90(func(key string) { c.Must(cl.Put(c.t.Context(), "default", []byte(key), nil, client.WriteOptions{})) })
		}, testcluster.In(g))
		return p90
	}
	allNear := measure(sim.ThreeZones, func(cluster) {})
	oneFar := measure(sim.TwoNearOneFar(far), func(c cluster) {
		c.leadNear()
		c.awaitLeads(leads{"n1": 4, "n2": 4})
	})
	for caller, got := range oneFar {
		t.Logf("%s: p90 %v, and %v with all nodes near", caller, got, allNear[caller])
		if got > allNear[caller]*5/4 { // a detour would cost more
			t.Errorf("commands of a %s are too slow", caller)
		}
	}
}

func TestLeadersMoveOutAndComeBack(t *testing.T) {
	run := func(t *testing.T, inner *testcluster.Cluster) {
		c, even := cluster{inner, t}, leads{"n1": 4, "n2": 4}
		c.Fill(keys, "v")
		time.Sleep(40 * time.Second) // the groups fall asleep
		idle := c.idleWrites()
		c.leadNear()
		c.awaitLeads(even)
		time.Sleep(2 * time.Second)
		if got := c.idleWrites(); got > idle*11/10 {
			t.Errorf("an idle cluster sends %d times with leader zones, and %d times without", got, idle)
		}
		s := c.status()
		failedOver := slices.ContainsFunc(s.Leaders, func(l admin.LeaderView) bool { return l.FailedOver > 0 })
		if !s.Healthy || len(s.Warnings) > 0 || failedOver || !slices.Equal(s.LeaderZones, []string{"a", "b"}) {
			t.Errorf("status: %+v", s)
		}

		n1, n2 := c.Node(0), c.Node(1)
		c.Must(n1.Admin().Drain(t.Context(), true))
		c.awaitLeads(leads{"n2": 8})
		c.Must(n2.Admin().Drain(t.Context(), true))
		c.awaitLeads(leads{"n3": 8})
		c.Must(n1.Admin().Drain(t.Context(), false))
		c.Must(n2.Admin().Drain(t.Context(), false))
		c.awaitLeads(even)

		c.Kill(n1)
		c.WantFilled(keys, "v", n2)
		c.awaitLeads(leads{"n2": 8})
		c.Restart(n1)
		c.awaitLeads(even)
	}
	testcluster.Simulate(t, 3, small, run, testcluster.Zoned, testcluster.In(sim.TwoNearOneFar(far)))
}

func TestSlowNodeInALeaderZoneIsAvoided(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.post("set", `{"leader_zones":["b"],"commit":true}`, 200)
		c.awaitLeads(leads{"n2": 8})
		c.Stutter(c.Node(1), 100*time.Millisecond, 100*time.Millisecond)
		c.AwaitStatus(c.Node(0), "the others lead", func(*admin.StatusView) bool { return c.leads()["n1"]+c.leads()["n3"] == 8 })
		c.Recover()
		c.awaitLeads(leads{"n2": 8})
	})
}

func TestLeaderZonesAreStagedAndChecked(t *testing.T) {
	story(t, small, func(c cluster) {
		commit := func(hash string, status int, words ...string) {
			c.t.Helper()
			c.post("commit", fmt.Sprintf(`{"plan":%q}`, hash), status, words...)
		}
		c.Fill(keys, "v")
		c.post("set", `{"leader_zones":["a","x"]}`, 409, "unknown", "a, b, c")
		c.post("set", `{"leader_zones":[""],"commit":true}`, 409, "unknown")
		c.post("set", `{"leader_zones":["a"],"node":"n1"}`, 400)
		c.post("set", `{"leader_zones":["b","a","b"]}`, 200, "staged")
		first := c.plan()
		if s := c.status(); len(s.LeaderZones) > 0 || fmt.Sprint(s.Staged) != "[leader zones: a, b]" || len(first.Changes) != 1 {
			c.t.Fatalf("in force %v, staged %v, plan %+v", s.LeaderZones, s.Staged, first)
		}
		c.post("set", `{"leader_zones":["a"]}`, 200)
		commit(first.Plan, 409, "changed")
		c.Must(c.Node(1).Admin().ClearPlan(c.t.Context()))
		c.AwaitStatus(c.Node(0), "nothing is staged", func(s *admin.StatusView) bool { return len(s.Staged) == 0 })

		c.post("set", `{"node":"n2","zone":"x"}`, 200)
		withoutZones := c.plan().Plan
		c.post("set", `{"leader_zones":["x"],"commit":true}`, 409, "unknown")
		c.post("set", `{"leader_zones":["x"]}`, 200)
		commit(withoutZones, 409, "changed")
		c.Must(c.Node(2).Admin().CommitPlan(c.t.Context(), c.plan().Plan))
		c.awaitLeads(leads{"n2": 8})

		c.post("set", `{"leader_zones":[]}`, 200)
		commit(c.plan().Plan, 200)
		c.awaitLeads(c.owners())
		if p := c.plan(); p.Plan != "" {
			c.t.Errorf("still staged: %+v", p.Changes)
		}
	})
}

func (c cluster) owners() leads {
	all := leads{}
	for _, m := range c.status().Members {
		if m.Owned > 0 {
			all[m.Name] = m.Owned
		}
	}
	return all
}

func TestLeaderZonesOutlastChanges(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		backup := c.t.TempDir() + "/backup"
		c.Must(c.TryBackup(c.Node(0), backup, ""))
		c.leadNear()
		all := c.Nodes()
		for _, n := range all {
			c.Kill(n)
		}
		c.Recover(all...)
		c.awaitLeads(leads{"n1": 4, "n2": 4})
		c.Resize(16)
		c.Must(c.TryRestore(c.Node(0), backup))
		c.WantFilled(keys, "v", c.Node(0))
		c.awaitLeads(leads{"n1": 8, "n2": 8})

		c.Join(func(s *testcluster.Spec) { s.Zone = "c" })
		c.Settle()
		c.post("leave", `{"node":"n1"}`, 200) // the last node of its zone, and the one that was given the setting
		c.Must(testcluster.Mentions(c.plan().Warnings, "without a member"))
		c.Must(c.Node(0).Admin().ClearPlan(c.t.Context()))
		c.Leave(c.Named("n1"))
		c.AwaitHealthy()
		c.WantFilled(keys, "v", c.Node(0))
		c.awaitLeads(leads{"n2": 16})
		c.Must(testcluster.Mentions(c.status().Warnings, "without a member"))
	})
}

func TestLeaderZonesWaitForAnOlderMember(t *testing.T) {
	story(t, small, func(c cluster) {
		restart := func(hold map[string]int) {
			n := c.Named("n3")
			c.Stop(n)
			c.Restart(n, func(s *testcluster.Spec) { s.Hold = hold })
		}
		c.Fill(keys, "v")
		c.leadNear()
		restart(map[string]int{"leader-zones": 0, "metadata": 7})
		c.awaitLeads(c.owners())
		c.Must(testcluster.Mentions(c.status().Warnings, "no effect", "n3"))
		c.post("set", `{"leader_zones":["a"]}`, 501, "n3")
		restart(nil)
		c.awaitLeads(leads{"n1": 4, "n2": 4})
	})
}

func TestLeaderZonesIgnoreAStagedOlderJoiner(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.leadNear()
		c.StageJoin(c.Node(0), func(s *testcluster.Spec) { s.Hold = map[string]int{"leader-zones": 0} })
		time.Sleep(5 * time.Second)
		c.awaitLeads(leads{"n1": 4, "n2": 4})
		c.Must(testcluster.Mentions(c.plan().Warnings, "no effect", "n4"))
		c.post("set", `{"leader_zones":["a"]}`, 501, "n4")
		c.post("set", `{"leader_zones":["a"],"commit":true}`, 200)
		c.awaitLeads(leads{"n1": 8})
	})
}

func TestCommittedLeaderZonesReplaceStagedOnes(t *testing.T) {
	story(t, small, func(c cluster) {
		c.post("set", `{"leader_zones":["c"]}`, 200)
		c.leadNear()
		if p := c.plan(); len(p.Changes) > 0 {
			c.t.Errorf("still staged: %+v", p.Changes)
		}
	})
}

func TestLeaderZonesStayStagedWhenTheirCommitFails(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.spread(sim.ThreeRegions(100 * time.Millisecond))
		c.post("set", `{"node":"n2","zone":"x"}`, 200)
		c.post("set", `{"leader_zones":["x"]}`, 200)
		asked, hash := c.Node(2), c.plan().Plan
		result := make(chan error, 1)
		go func() { result <- asked.Admin().CommitPlan(c.t.Context(), hash) }()
		for len(c.Node(0).Parts().Meta.State().Plan) > 0 {
			time.Sleep(time.Millisecond)
		}
		c.CutOneWay(asked, c.Node(0))
		c.CutOneWay(asked, c.Node(1))
		c.WantError(<-result, "the other changes are committed")
		c.Kill(asked)
		if s := c.status(); len(s.LeaderZones) > 0 || fmt.Sprint(s.Staged) != "[leader zones: x]" {
			c.t.Fatalf("in force %v, staged %v", s.LeaderZones, s.Staged)
		}
		c.Must(c.Node(0).Admin().CommitPlan(c.t.Context(), c.plan().Plan))
		c.Fill(keys, "w") // the idle partitions of the dead node have no leader
		c.awaitLeads(leads{"n2": 8})
	})
}
