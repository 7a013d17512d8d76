package disturbance

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

// These bound the CPU that a run of many rows takes.
const (
	MaxNodes      = 6
	MaxPartitions = 64
)

// Victim is whom a row hits: a member, or a worker. It is empty for a row whose Hits is 0.
type Victim struct {
	Node   *node.Node
	Worker *testcluster.Worker
}

// Stage plays rows on a cluster. Call its methods from the test's goroutine, except Members and Serving.
type Stage struct {
	// Replicas is the cluster's count, and ServiceReplicas has those of the services that have their own. A test that
	// changes a count by itself must note that here.
	Replicas        int
	ServiceReplicas map[string]int
	// SkipsCommitCheck has plans committed without asking whether their members answer, as when one fails right after
	// that check.
	SkipsCommitCheck bool

	t       *testing.T
	c       *testcluster.Cluster
	rand    *rand.Rand
	program *Program
	workers []*testcluster.Worker

	leaving  []*node.Node    // they must run until they have left
	scenes   []*scene        // the rows that have begun since the last Heal
	failures []error         // see Failures
	newest   *metadata.State // see state
	serial   int             // for names that no earlier row has used

	voterLost       time.Time // when the last row with LosesVoter had taken its steps
	mayLackMajority bool      // since the last Heal, such a row has begun within voterRepairTime of another

	mu      sync.Mutex
	members []*node.Node // those that must run when there is no fault
}

// NewStage takes a healthy cluster that has the option program.Option, and its running workers.
func NewStage(t *testing.T, c *testcluster.Cluster, r *rand.Rand, program *Program) *Stage {
	t.Cleanup(program.Provider.release)
	state := c.Node(0).Parts().Meta.State()
	return &Stage{
		Replicas: state.Ring.N, ServiceReplicas: map[string]int{}, newest: state,
		t: t, c: c, rand: r, program: program, workers: c.Workers(), members: c.Nodes(),
	}
}

// Members returns the nodes that must run when there is no fault. Some may be down.
func (st *Stage) Members() []*node.Node {
	st.mu.Lock()
	defer st.mu.Unlock()
	return slices.Clone(st.members)
}

// Serving returns the members that run and belong to a cluster. They are where a load balancer would send callers.
func (st *Stage) Serving() (nodes []*node.Node) {
	for _, member := range st.Members() {
		if n := st.c.Named(member.Name()); n != nil && n.Parts() != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// AddMember notes a node that has joined, or is about to.
func (st *Stage) AddMember(n *node.Node) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.members = append(st.members, n)
}

// DropMember notes that a node is gone for good.
func (st *Stage) DropMember(n *node.Node) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.members = slices.DeleteFunc(st.members, func(m *node.Node) bool { return m.Name() == n.Name() })
}

// Retire notes that a member is about to leave. Heal waits until it has.
func (st *Stage) Retire(n *node.Node) {
	st.DropMember(n)
	st.leaving = append(st.leaving, n)
}

// LeastReplicas is the lowest number of copies that any data has, apart from that of Bystander.
func (st *Stage) LeastReplicas() int {
	counts := maps.Clone(st.ServiceReplicas)
	delete(counts, Bystander)
	return slices.Min(append(slices.Collect(maps.Values(counts)), st.Replicas, len(st.Members())))
}

// Possible reports whether a row can begin now.
func (st *Stage) Possible(row Row) bool {
	members := len(st.Members())
	var has Needs
	for need, met := range map[Needs]bool{
		Disk:              !st.c.InMemory(),
		TLS:               st.c.IsSecure(),
		TwoReplicas:       st.Replicas >= 2,
		ThreeReplicas:     st.Replicas == 3 && st.LeastReplicas() == 3,
		ThreeNodes:        members >= 3,
		SpareNode:         members > max(3, st.Replicas),
		RoomForANode:      members < MaxNodes,
		RoomForAReplica:   st.Replicas < min(members, 5),
		RoomForPartitions: st.partitions() < MaxPartitions,
		Releases:          st.program.Services != nil,
		Runs:              st.program.Workflow.Name != "",
		Tokens:            st.program.tokenFile != "",
		Calm:              len(st.scenes) == 0,
	} {
		if met {
			has |= need
		}
	}
	lacksWorker := row.Hits == Worker && len(st.workers) == 0
	return row.Needs&^has == 0 && !lacksWorker
}

// Survives reports whether each acknowledged write keeps a copy if row begins now.
func (st *Stage) Survives(row Row) bool {
	rows := []Row{row}
	for _, s := range st.scenes {
		rows = append(rows, s.row)
	}
	return LeaveACopy(rows, st.LeastReplicas(), st.c.InMemory())
}

// LeaveACopy reports whether rows that are played together spare a copy of each write that a majority of the replicas has.
func LeaveACopy(rows []Row, replicas int, inMemory bool) bool {
	var lost Extent
	for _, row := range rows {
		if inMemory {
			lost += max(row.Ends, row.Erases)
		} else {
			lost += row.Erases
		}
	}
	return int(lost) < replicas/2+1
}

// Begin plays a row that is Possible, and returns once it has taken the steps that the cluster allows.
func (st *Stage) Begin(row Row, victim Victim) {
	st.t.Helper()
	if !st.Possible(row) {
		st.t.Fatalf("%s is not possible in this cluster", row.Name)
	}
	st.play(row, victim)
}

// RandomVictim returns one that a row can hit. A node is a member, and may be down.
func (st *Stage) RandomVictim(row Row) Victim {
	switch row.Hits {
	case 0:
		return Victim{}
	case Worker:
		return Victim{Worker: testcluster.Pick(st.rand, st.workers)}
	}
	return Victim{Node: testcluster.Pick(st.rand, st.Members())}
}

func (st *Stage) play(row Row, victim Victim) {
	switch row.Hits {
	case 0:
		st.c.Logf("DISTURBANCE %s", row.Name)
	case Worker:
		st.c.Logf("DISTURBANCE %s at %s", row.Name, victim.Worker.Name())
	default:
		st.c.Logf("DISTURBANCE %s at %s", row.Name, victim.Node.Name())
	}
	s := &scene{Stage: st, row: row, victim: victim.Node, worker: victim.Worker}
	st.scenes = append(st.scenes, s)
	if row.LosesVoter && time.Since(st.voterLost) < voterRepairTime {
		st.mayLackMajority = true
	}
	row.begin(s)
	if row.LosesVoter {
		st.voterLost = time.Now()
	}
}

// Failures returns the errors of the steps that had to wait for Heal, and of shutdowns. A healthy cluster causes none.
func (st *Stage) Failures() []error { return st.failures }

func (st *Stage) noteFailure(err error) {
	st.c.Logf("failed: %v", err)
	st.failures = append(st.failures, err)
}

// EndFaults heals all faults, and starts the members and workers that are down. It does not wait for them.
func (st *Stage) EndFaults() {
	st.t.Helper()
	st.program.Provider.set(sound, "")
	st.program.misrouted.Store("")
	st.c.Recover(st.Members()...)
	for _, n := range st.leaving {
		if st.c.Named(n.Name()) != nil {
			continue
		}
		_ = st.c.TryStop(n) // it may have stopped by itself
		if _, err := st.c.TryRestart(n); err != nil && !strings.Contains(err.Error(), "has left") {
			st.t.Fatal(err)
		}
	}
	for _, w := range st.workers {
		if !w.Runs() {
			w.Start()
		}
	}
}

// Heal ends all faults, takes the remaining steps of the rows, and waits until the cluster is healthy. It returns what is
// stuck.
func (st *Stage) Heal() error {
	st.t.Helper()
	st.EndFaults()
	if err := st.recoverLostMajority(); err != nil {
		return err
	}
	if err := st.finishScenes(); err != nil {
		return err
	}
	if err := st.awaitLeaves(); err != nil {
		return err
	}
	if err := st.c.TrySettle(); err != nil {
		return err
	}
	return testcluster.TryWithin(st.t, time.Minute, "the cluster is healthy", st.checkHealth)
}

// finishScenes takes the steps that are left. Those of one scene keep their order. Scenes take turns, since any may be waiting
// for another's end: a demoted cluster refuses most changes, for example.
func (st *Stage) finishScenes() error {
	for progress := time.Now(); ; time.Sleep(retryPause) {
		var stuck error
		for _, s := range st.scenes {
			before := len(s.remaining)
			stuck = errors.Join(stuck, s.takeRemaining())
			if len(s.remaining) < before {
				progress = time.Now()
			}
		}
		if stuck == nil {
			st.scenes, st.mayLackMajority = nil, false
			return nil
		}
		if time.Since(progress) > 2*st.c.Patience() || st.t.Context().Err() != nil {
			return stuck
		}
	}
}

func (st *Stage) awaitLeaves() error {
	for _, leaver := range st.leaving {
		n := st.c.Named(leaver.Name())
		if n == nil {
			continue
		}
		st.program.Provider.release() // a node that leaves waits for its abandoned tries, for up to 30 minutes
		err := testcluster.TryWithin(st.t, st.c.Patience(), n.Name()+" leaves", func() error {
			if st.c.Named(n.Name()) != nil {
				return errors.New("it still runs")
			}
			return n.Err()
		})
		if err != nil {
			return err
		}
	}
	st.leaving = nil
	return nil
}

// checkHealth returns an error unless all members run, and each calls the cluster healthy.
func (st *Stage) checkHealth() error {
	nodes := st.c.Nodes()
	if members := len(st.Members()); len(nodes) != members {
		return fmt.Errorf("%d nodes run, and the cluster has %d members", len(nodes), members)
	}
	for _, n := range nodes {
		status, err := n.Admin().Status(st.t.Context())
		if err != nil {
			return err
		}
		if !status.Healthy {
			return fmt.Errorf("%s says %s: %q", n.Name(), status.Level, status.Reasons)
		}
	}
	return nil
}
