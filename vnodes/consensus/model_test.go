package consensus

import (
	"flag"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var (
	long      = testenv.Soaking()
	firstSeed = flag.Uint64("seed", 0, "the first seed of TestModelRandom")
)

// runRandom runs the schedule of a seed. Each seed has its own mix of actions, since many bugs need
// much of one fault and none of another.
func runRandom(seed uint64, m mutant, logf func(string, ...any)) (*world, violation) {
	random := rand.New(rand.NewPCG(seed, 0))
	w := newWorld([...]int{1, 2, 3, 3, 3, 3, 4, 5}[random.IntN(8)], random.IntN(3), m)
	w.noLeases, w.logf = random.IntN(8) == 0, logf
	var mix []*action
	for _, a := range actions {
		factor := [...]int{1, 1, 4}[random.IntN(3)]
		if a.weight <= 15 && a != repair && random.IntN(2) == 0 {
			continue
		}
		for range a.weight * factor {
			mix = append(mix, a)
		}
	}
	orderly := random.IntN(9) // of ten steps
	return w, violationOf(func() {
		for range 2000 {
			s := step{mix[random.IntN(len(mix))], random.IntN(len(w.nodes)), random.IntN(1 << 10)}
			switch {
			case random.IntN(10) < orderly:
				if next, ok := w.next(); ok {
					s = next
				}
			case s.ofMessage():
				s.arg %= max(len(w.network), 1)
			case s.action == timeOut:
				s.arg %= max(len(w.open), 1)
			}
			// An action that is impossible on one node is tried on the others.
			for tries := 1; !w.take(s) && !s.global && tries < len(w.nodes); tries++ {
				s.node = (s.node + 1) % len(w.nodes)
			}
		}
		w.heal()
	})
}

func TestModelRandom(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	seeds, reached := uint64(1500), map[string]int{}
	if long {
		seeds = 80_000
	}
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		w, v := runRandom(seed, "", nil)
		if v != "" {
			runRandom(seed, "", t.Logf)
			t.Fatalf("-seed %d: %s", seed, v)
		}
		reached["election"] += len(w.leaders)
		for event, count := range w.reached {
			reached[event] += count
		}
	}
	t.Logf("%d schedules: %v", seeds, reached)
	for _, event := range []string{"election", "increment", "read", "snapshot", "lost state", "add", "drop", "move", "force"} {
		if reached[event] < int(seeds/20) {
			t.Errorf("too few events of the kind %q", event)
		}
	}
}

// The nodes, for scripts.
const (
	a = iota
	b
	c
	d
)

// scenario is a script that begins when a leads and has committed an increment. Each of its steps
// follows when the group is silent.
type scenario struct {
	name           string
	voters, spares int
	script         []step
}

var scenarios = []scenario{
	{"failover", 3, 0, []step{{isolate, a, 0}, {increment, a, 0}, {wait, 0, 0}, {campaign, b, 0}, {increment, b, 0}, {read, a, 0}}},
	{"hand-over", 3, 0, []step{{handOver, a, 0}, {increment, b, 0}}},
	{"snapshot", 3, 0, []step{
		{crash, c, 0}, {increment, a, 0}, {apply, a, 0}, {compact, a, 0}, {start, c, 0}, {retry, a, 0}, {catchUp, c, 0}, {catchUp, c, 0},
	}},
	{"lost state", 3, 0, []step{{loseState, a, 0}, {campaign, a, 0}, {wait, 0, 0}, {campaign, b, 0}, {campaign, b, 0}}},
	{"add", 2, 1, []step{{add, c, 0}, {learn, b, 0}, {learn, a, 0}, {add, c, 0}, {learn, c, 0}, {learn, a, 0}, {increment, a, 0}}},
	{"drop", 3, 0, []step{{drop, a, 0}, {learn, b, 0}, {increment, a, 0}, {learn, c, 0}, {wait, 0, 0}, {campaign, c, 0}}},
	{"move", 3, 1, []step{{move, b, 0}, {learn, d, 0}, {increment, a, 0}, {learn, a, 0}}},
	{"force", 3, 0, []step{{force, 0, 1<<b | 1<<c}, {learn, b, 0}, {learn, c, 0}, {wait, 0, 0}, {campaign, b, 0}}},
	{"force with another down", 5, 0, []step{
		{crash, a, 0}, {force, 0, 1<<a | 1<<b | 1<<c | 1<<d}, {learn, b, 0}, {learn, c, 0}, {learn, d, 0}, {wait, 0, 0}, {campaign, b, 0}, {increment, b, 0},
	}},
}

// newLedWorld returns a world in which a leads and has committed an increment.
func newLedWorld(voters, spares int) *world {
	w := newWorld(voters, spares, "")
	w.run(step{campaign, a, 0}, step{increment, a, 0})
	return w
}

// search visits every run of a scenario with a bounded number of extra steps, each
// at any point. It gets to a state by replaying the path to it.
type search struct {
	scenario
	t      *testing.T
	extras []step
	runs   int
}

func (s *search) replay(path []step, logf func(string, ...any)) *world {
	w := newLedWorld(s.voters, s.spares)
	w.logf = logf
	for _, x := range path {
		w.take(x)
	}
	return w
}

// must runs fn, which takes the last step of path or heals the world after it.
func (s *search) must(path []step, fn func()) {
	if v := violationOf(fn); v != "" {
		violationOf(func() { s.replay(path, s.t.Logf).heal() })
		s.t.Fatal(v)
	}
}

// visit continues from w, which path has led to, with the rest of the script.
func (s *search) visit(w *world, path, script []step, budget int) {
	for {
		for i := 0; budget > 0 && i < len(s.extras); i++ {
			branch, possible := append(slices.Clip(path), s.extras[i]), false
			if s.must(branch, func() { possible = w.take(s.extras[i]) }); possible {
				s.visit(w, branch, script, budget-1)
				w = s.replay(path, nil)
			}
		}
		next, busy := w.next()
		if !busy && len(script) == 0 {
			break
		}
		if !busy {
			next, script = script[0], script[1:]
		}
		path = append(path, next)
		s.must(path, func() { w.take(next) })
	}
	s.must(path, w.heal)
	s.runs++
}

// explore searches sc with up to budget extra steps of the given kinds.
func explore(t *testing.T, sc scenario, budget int, kinds ...*action) {
	s := &search{scenario: sc, t: t}
	for _, x := range kinds {
		for i := range (sc.voters + sc.spares) * x.args {
			if node := i / x.args; node == 0 || !x.global {
				s.extras = append(s.extras, step{x, node, i % x.args})
			}
		}
	}
	s.visit(s.replay(nil, nil), nil, sc.script, budget)
	t.Logf("%d runs with up to %d extra steps", s.runs, budget)
}

func TestModelExhaustive(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, sc := range scenarios {
		t.Run(sc.name, func(t *testing.T) {
			explore(t, sc, 1, actions...)
			if long {
				explore(t, sc, 2, deliver, lose, repeat, wait, campaign, restart, loseState)
			}
		})
	}
}
