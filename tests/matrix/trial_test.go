package matrix

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

const (
	partitions = 8

	warmUp       = 8 * time.Second
	betweenMoves = 15 * time.Second // the cluster has adapted to the earlier move
	coolDown     = 7 * time.Second  // each workload makes a call in it
	// patience is how long after the last call a judge waits for what is still missing.
	patience = 3 * time.Minute
)

// Each worker has a queue of its own. The first is the victim of all rows that hit a worker.
const (
	victimQueue = "a"
	otherQueue  = "b"
)

var workers = []worker.Config{
	{Name: "w1", Queues: []string{victimQueue}, Slots: 2},
	{Name: "w2", Queues: []string{otherQueue}, Slots: 16},
}

// A workload is a program and its judge.
type workload interface {
	// services returns those that one process of a node runs.
	services(disturbance.Release, *testcluster.Process) []ringcore.Service
	// start begins its calls, which go on until trial.calls ends, or its judge ends them.
	start()
	// judge is called once the cluster is healed, and the calls have ended. It may wait for what is missing.
	judge() []complaint
}

// A remoteWorkload has tasks that workers may run.
type remoteWorkload interface {
	functions(worker string) []typed.Method
}

// workloads has them all. A new feature brings one.
var workloads = []struct {
	name string
	new  func(*trial) workload
}{
	{"keys", newKeys},
	{"transactions", newTransactions},
	{"timers and messages", newPost},
	{"tasks", newTasks},
	{"workers", newRemoteTasks},
	{"workflows", newOrders},
	{"branches", newTrips},
	{"requests", newCounters},
	{"options", newQuotes},
	{"memory", newMeter},
	{"limits", newLimits},
	{"schedules", newSchedule}, // the last, since its judge waits for the next minute
}

func workloadNames() (names []string) {
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return names
}

// A trial is one run of a cell.
type trial struct {
	cell
	t       *testing.T
	c       *testcluster.Cluster
	stage   *disturbance.Stage
	program disturbance.Program
	rand    *rand.Rand
	alarms  alarms
	running map[string]workload // by name

	keys    []string // one in each partition
	victims map[string]disturbance.Victim
	hit     sync.Map // has the names of the nodes that a move has hit

	calls   context.Context // ends when the workloads must begin no more calls
	callers sync.WaitGroup

	// These are set before the judges are called.
	disturbed, healed time.Time
	leastReplicas     int // that some data has had
	deadline          time.Time

	impossible bool // an earlier move has taken away what a later one needs
	losesData  bool // a move would destroy the last copy of some write, so it was not played
	verdicts   []verdict
}

// runCell runs a trial of a cell, and fails the test for each new fault.
func runCell(t *testing.T, c cell) {
	simulate(t, c, func(tr *trial) {
		tr.run(tr.playMoves)
		tr.report()
		tr.checkRoutes()
	})
}

// simulate gives story a trial whose cluster has formed.
func simulate(t *testing.T, c cell, story func(*trial)) {
	tr := &trial{cell: c, rand: testenv.NewRand(testenv.Seed(t), c.String()), running: make(map[string]workload)}
	for _, w := range workloads {
		if c.only == "" || c.only == w.name {
			tr.running[w.name] = w.new(tr)
		}
	}
	tr.program.Services = tr.services
	cfg := node.Config{Partitions: partitions, Replicas: c.replicas, Logger: slog.New(alarmHandler{alarms: &tr.alarms})}
	if c.inMemory {
		cfg.Storage = "memory"
	}
	secure := func(s *testcluster.Spec) {
		s.Secure = c.has(func(row disturbance.Row) bool { return row.Needs&disturbance.TLS != 0 })
	}
	simulation := testcluster.Simulation{Seed: tr.rand.Uint64(), Limit: 30 * time.Minute}
	simulation.Run(t, c.nodes, cfg, func(t *testing.T, cluster *testcluster.Cluster) {
		tr.t, tr.c = t, cluster
		story(tr)
	}, tr.program.Option, secure)
}

func (tr *trial) services(release disturbance.Release, process *testcluster.Process) (all []ringcore.Service) {
	for _, name := range workloadNames() {
		if w := tr.running[name]; w != nil {
			all = append(all, w.services(release, process)...)
		}
	}
	return all
}

// run starts the workloads, disturbs them, heals the cluster, and collects the verdicts.
func (tr *trial) run(disturb func()) {
	tr.startWorkers()
	tr.stage = disturbance.NewStage(tr.t, tr.c, tr.rand, &tr.program)
	tr.chooseKeys()
	tr.chooseVictims()
	tr.awaitDueTime()

	var endCalls context.CancelFunc
	tr.calls, endCalls = context.WithCancel(tr.t.Context())
	defer tr.callers.Wait()
	defer endCalls()
	for _, name := range workloadNames() {
		if w := tr.running[name]; w != nil {
			w.start()
		}
	}
	tr.every(5*time.Second, tr.readStatus)
	time.Sleep(warmUp)

	tr.disturbed = time.Now()
	tr.leastReplicas = tr.stage.LeastReplicas()
	disturb()
	stuck := tr.stage.Heal()
	tr.healed = time.Now()
	time.Sleep(coolDown)
	endCalls()
	tr.callers.Wait()
	tr.deadline = time.Now().Add(patience)
	if stuck != nil {
		tr.verdicts = append(tr.verdicts, tr.weigh("cluster", complaint{isStuck, stuck.Error()}))
		return // the judges would only repeat that
	}
	for _, name := range workloadNames() {
		if w := tr.running[name]; w != nil {
			for _, c := range w.judge() {
				tr.verdicts = append(tr.verdicts, tr.weigh(name, c))
			}
		}
	}
	tr.t.Logf("simulated %.0f s", tr.c.World().Elapsed().Seconds())
}

func (tr *trial) startWorkers() {
	var tokenFile string
	if tr.has(func(row disturbance.Row) bool { return row.Needs&disturbance.Tokens != 0 }) {
		tokenFile = tr.program.HireWorkers(tr.t, tr.c)
	}
	for _, cfg := range workers {
		cfg.TokenFile = tokenFile
		var functions []typed.Method
		for _, w := range tr.running {
			if remote, ok := w.(remoteWorkload); ok {
				functions = append(functions, remote.functions(cfg.Name)...)
			}
		}
		if len(functions) > 0 {
			simworker.StartSupervised(tr.c, tr.program.Proxy(cfg.Name), cfg, functions...)
		}
	}
}

func (tr *trial) chooseKeys() {
	tr.keys = make([]string, partitions)
	for i := 0; slices.Contains(tr.keys, ""); i++ {
		key := fmt.Sprint("key", i)
		tr.keys[tr.c.Node(0).Locate("", []byte(key))] = key
	}
}

// key returns a key for the next call. Over half are of partition 0, whose replicas are the victims leader and follower.
func (tr *trial) key() string {
	if tr.rand.IntN(2) == 0 {
		return tr.keys[0]
	}
	return testcluster.Pick(tr.rand, tr.keys)
}

func (tr *trial) chooseVictims() {
	tr.victims = map[string]disturbance.Victim{"": {}}
	if workers := tr.c.Workers(); len(workers) > 0 {
		tr.victims["worker"] = disturbance.Victim{Worker: workers[0]}
	}
	replicas := tr.c.Node(0).Parts().Meta.Ring().Replicas(0, tr.replicas)
	for i, n := range disturbance.ByID(tr.c.Nodes()) {
		victim := disturbance.Victim{Node: n}
		tr.victims[strconv.Itoa(i+1)] = victim
		if n.Parts().Meta.Leading() {
			tr.victims["voter"] = victim
		}
		if n.Info().ID == replicas[0].Node {
			tr.victims["leader"] = victim
		}
		if len(replicas) > 1 && n.Info().ID == replicas[1].Node {
			tr.victims["follower"] = victim
		}
	}
}

// awaitDueTime lets a minute begin within five seconds after the first move, so that a schedule meets it.
func (tr *trial) awaitDueTime() {
	if tr.running["schedules"] == nil {
		return
	}
	lead := warmUp + time.Duration(tr.rand.Int64N(int64(5*time.Second)))
	due := time.Now().Add(lead).Truncate(time.Minute).Add(time.Minute)
	time.Sleep(time.Until(due) - lead)
}

// playMoves begins the cell's moves, and lets them last.
func (tr *trial) playMoves() {
	var until time.Time
	for i, m := range tr.moves {
		if i > 0 && !m.atOnce {
			time.Sleep(betweenMoves)
		}
		tr.impossible = !tr.stage.Possible(m.row)
		tr.losesData = !tr.stage.Survives(m.row)
		if tr.impossible || tr.losesData {
			return
		}
		victim := tr.victim(m)
		if victim.Node != nil {
			tr.hit.Store(victim.Node.Name(), true)
		}
		tr.stage.Begin(m.row, victim)
		tr.leastReplicas = min(tr.leastReplicas, tr.stage.LeastReplicas())
		if failures := tr.stage.Failures(); i == 0 && len(failures) > 0 {
			tr.t.Errorf("a step of %s has failed in a healthy cluster: %v", m.row.Name, failures[0])
		}
		if end := time.Now().Add(m.row.Duration()); end.After(until) {
			until = end
		}
	}
	time.Sleep(time.Until(until))
}

// victim returns whom a move hits. If an earlier move has removed that node, it is any other.
func (tr *trial) victim(m move) disturbance.Victim {
	victim, known := tr.victims[m.victim]
	if !known {
		tr.t.Fatalf("the cluster has no %s", m.victim)
	}
	isVictim := func(n *node.Node) bool { return n.Name() == victim.Node.Name() }
	if victim.Node != nil && !slices.ContainsFunc(tr.stage.Members(), isVictim) {
		return tr.stage.RandomVictim(m.row)
	}
	return victim
}

func (tr *trial) wasHit(n *node.Node) bool {
	_, hit := tr.hit.Load(n.Name())
	return hit
}

// every makes a call at that mean interval, whether or not the last has returned.
func (tr *trial) every(interval time.Duration, call func()) {
	tr.callers.Go(func() {
		for system.Sleep(tr.calls, interval/2+time.Duration(tr.rand.Int64N(int64(interval)))) {
			tr.callers.Go(call)
		}
	})
}

var errNotSent = ringcore.Errorf(ringcore.CodeUnavailable, "no node runs")

// call makes a call through a random node. If that stops meanwhile, the outcome is unknown: a real caller would have gone
// with it.
func (tr *trial) call(send func(ctx context.Context, on *node.Node) error) error {
	nodes := tr.stage.Serving()
	if len(nodes) == 0 {
		return errNotSent
	}
	on := testcluster.Pick(tr.rand, nodes)
	ctx, cancel := context.WithTimeout(tr.t.Context(), 10*time.Second)
	defer cancel()
	err := send(ctx, on)
	if tr.c.Named(on.Name()) != on {
		return errors.Join(errCallerGone, err)
	}
	return err
}

var errCallerGone = errors.New("the caller's node has stopped")

// await repeats a judge's check until it passes, or the trial's patience ends. It returns the last error.
func (tr *trial) await(check func() error) error {
	for {
		err := check()
		if err == nil || time.Now().After(tr.deadline) {
			return err
		}
		time.Sleep(2 * time.Second)
	}
}

// mayStop reports whether the guarantees let the cell stop some partitions until it is healed. They promise service through
// one fault of one node, if the data has three replicas.
func (tr *trial) mayStop() bool {
	hits := 0
	for _, m := range tr.moves {
		if m.row.Reach >= disturbance.Slows {
			return true
		}
		if m.row.Reach != disturbance.Spares {
			hits++
		}
	}
	return hits > 1 || hits == 1 && tr.leastReplicas < 3
}

// allowance returns how long a user would wait for something that was due at a time, and usually takes at most bound. If the
// cell may stop it, the user also waits until the cluster is healed, and then for the length of the whole disturbance. That covers
// the pauses between tries, and the backlog.
func (tr *trial) allowance(due time.Time, bound time.Duration, mayStop bool) time.Duration {
	if !mayStop {
		return bound
	}
	caughtUp := tr.healed.Add(tr.healed.Sub(tr.disturbed))
	return bound + max(caughtUp.Sub(due), 0)
}
