package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testenv"
)

const (
	exactStall = 2 * time.Second        // the bound while a majority lives
	exactCalm  = 200 * time.Millisecond // of load before and after a fault
)

// exactSoak runs rounds of load and faults on one cluster. Its first node has a small disk and never leaves.
type exactSoak struct {
	*topology
	load    *exactLoad
	hold    time.Duration // of this round's fault
	victims []*process    // of this round; errors and stalls of their own RESP clients do not count
}

// exactRound is what happens to the cluster in a round.
type exactRound struct {
	name   string
	outage bool // partitions may lose their majority
	run    func(*exactSoak)
}

func (s *exactSoak) rounds() (all []exactRound) {
	for _, f := range faults {
		if s.lan != nil || !f.lan && !f.disk {
			all = append(all, exactRound{name: f.name, run: func(s *exactSoak) { s.suffer(f) }})
		}
	}
	for _, name := range []string{"join", "replace", "leave"} {
		all = append(all, exactRound{name: name, run: func(s *exactSoak) { s.reshape(name) }})
	}
	return append(all,
		exactRound{name: "bounce", run: (*exactSoak).bounce},
		exactRound{name: "rolling", run: (*exactSoak).rollingRestart},
		exactRound{name: "kill-all", outage: true, run: (*exactSoak).killAll},
		exactRound{name: "cut-one", run: (*exactSoak).cutOneLink},
		exactRound{name: "churn", outage: true, run: (*exactSoak).churn},
		exactRound{name: "wipe", run: (*exactSoak).wipe},
		exactRound{name: "two", outage: true, run: (*exactSoak).overlap},
	)
}

// shuffled returns the seats of the members in random order.
func (s *exactSoak) shuffled() []int {
	return slices.DeleteFunc(rand.Perm(len(s.nodes)), func(i int) bool { return s.nodes[i] == nil })
}

func (s *exactSoak) suffer(f fault) {
	seat := s.shuffled()[0]
	if f.disk {
		seat = 0
	}
	s.victims = []*process{s.nodes[seat]}
	s.tell("%s of %s for %s", f.name, s.nodes[seat].name, s.hold)
	f.inject(s.cluster, seat)
	if f.starts {
		<-time.After(time.Second) // the clock goes wrong two seconds after the start
	}
	<-time.After(s.hold)
	f.heal(s.cluster, seat)
}

// bounce starts a killed node again while the leases that it has held and granted still run.
func (s *exactSoak) bounce() {
	s.hold = rand.N(100 * time.Millisecond)
	s.suffer(faults[0])
}

// wipe kills a node and deletes its consensus log, its slots' files or all its data.
func (s *exactSoak) wipe() {
	p, pattern := s.nodes[s.shuffled()[0]], []string{"_consensus/log.bolt", "kv/p*.bolt", ""}[rand.IntN(3)]
	s.victims = []*process{p}
	s.tell("%s loses vnodes/%s", p.name, pattern)
	p.kill()
	files, _ := filepath.Glob(filepath.Join(p.dir(), "clusters", "*", "vnodes", pattern))
	for _, f := range files {
		if err := os.RemoveAll(f); err != nil {
			s.t.Fatal(err)
		}
	}
	p.restart()
}

// overlap makes a second node fail just before the first returns, so that the majority has a stale member.
func (s *exactSoak) overlap() {
	down := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !f.down || f.lan && s.lan == nil })
	a, b, seats := down[rand.IntN(len(down))], down[rand.IntN(len(down))], s.shuffled()
	s.tell("%s of %s, then %s of %s", a.name, s.nodes[seats[0]].name, b.name, s.nodes[seats[1]].name)
	a.inject(s.cluster, seats[0])
	<-time.After(rand.N(s.hold))
	b.inject(s.cluster, seats[1])
	a.heal(s.cluster, seats[0])
	<-time.After(s.hold)
	b.heal(s.cluster, seats[1])
}

func (s *exactSoak) rollingRestart() {
	s.victims = s.members()
	for _, p := range s.victims {
		s.tell("restart of %s", p.name)
		p.stop()
		p.restart()
		s.foundAgain()
	}
}

func (s *exactSoak) killAll() {
	for _, p := range s.members() {
		p.cmd.Process.Kill()
	}
	for _, p := range s.members() {
		p.kill()
		p.start(p.places()...)
	}
	for _, p := range s.members() {
		p.awaitReady()
	}
}

// cutOneLink parts two nodes, which both still reach the others.
func (s *exactSoak) cutOneLink() {
	seats := s.shuffled()
	s.tell("cut between %s and %s for %s", s.nodes[seats[0]].name, s.nodes[seats[1]].name, s.hold)
	s.lan.set(lanNode(seats[0]), lanNode(seats[1]), cut)
	s.lan.set(lanNode(seats[1]), lanNode(seats[0]), cut)
	<-time.After(s.hold)
	links(0, 0, false)(s.cluster, seats[0])
}

// reshape commits a change, after another if that is needed to keep three to five nodes.
func (s *exactSoak) reshape(name string) {
	switch n := len(s.members()); {
	case name == "join" && n == 5:
		s.reshape("leave")
		s.rest()
	case name != "join" && name != "replace" && n == 3:
		s.reshape("join")
		s.rest()
	}
	members := s.members()
	i := 1 + rand.IntN(len(members)-1)
	members[0], members[i] = members[i], members[0]
	if name != "join" {
		s.victims = append(s.victims, members[0])
	}
	s.tell("%s with %d nodes", name, len(members))
	changes[slices.IndexFunc(changes, func(c change) bool { return c.name == name })].do(s.topology, members)
	s.taken[name]++
}

// churn makes a node fail during a change.
func (s *exactSoak) churn() {
	s.reshape([]string{"join", "leave", "replace", "replicas"}[rand.IntN(4)])
	s.hurt()
}

// exactTally sums up the rounds of one kind.
type exactTally struct {
	rounds, answered, open int
	findings               map[string]int
	errors                 map[string]uint64
	longest                [2]time.Duration // on one key, and of a transaction
	pause                  time.Duration
}

func (x *exactTally) String() string {
	return fmt.Sprintf("%4d rounds %8d answers %5d maybe %d violations %d lost  longest stall %4d ms, of transactions %4d ms (own pause %d ms)  errors: %s",
		x.rounds, x.answered, x.open, x.findings["violation"], x.findings["lost"],
		x.longest[0].Milliseconds(), x.longest[1].Milliseconds(), x.pause.Milliseconds(), counts(x.errors))
}

// round runs r under load. It also checks that the objects of the round before have survived it.
func (s *exactSoak) round(r exactRound, sum *exactTally) (slowest [2]exactCall) {
	earlier := s.load.objects
	s.victims = nil
	s.tell("round: %s", r.name)
	s.load.during(func() {
		<-time.After(exactCalm)
		r.run(s)
		s.rest()
		s.foundAgain()
		<-time.After(exactCalm)
	})
	sum.rounds++
	for _, o := range s.load.objects {
		sum.open += o.open
	}
	for _, o := range slices.Concat(earlier, s.load.objects) {
		if finding := s.load.verify(o); finding != "" {
			sum.findings[finding]++
			s.t.Errorf("%s: %s at %v:\n%s", r.name, finding, o.keys, o.describe())
		}
	}
	for _, c := range s.load.calls {
		if c.err == nil {
			sum.answered++
		}
		if slices.Contains(s.victims, c.caller.node) || c.object.workload == hotBank {
			continue
		}
		if i := min(len(c.object.keys)-1, 1); c.took > slowest[i].took {
			slowest[i], sum.longest[i] = c, max(sum.longest[i], c.took)
		}
		if c.err != nil {
			name, _ := c.caller.classify(c.err)
			if sum.errors[name]++; sum.errors[name] <= 2 && !r.outage {
				s.t.Log(c)
			}
		}
	}
	sum.pause = max(sum.pause, s.load.pause)
	return slowest
}

// TestSoakExact checks that exact buckets are linearizable under faults. Only make soak-exact judges
// stalls, with longer faults and more load: on a busy machine they say little.
func TestSoakExact(t *testing.T) {
	testenv.SlowUnderRace(t)
	count, err := strconv.Atoi(os.Getenv("RINGCORE_SOAK_EXACT"))
	soaks, pace := err == nil, 10*time.Millisecond
	if !soaks {
		count, pace = 20, 15*time.Millisecond
	}
	s := &exactSoak{topology: newTopology(t, true, "--buckets", "exact")}
	s.load = newExactLoad(s.cluster, pace, slices.Collect(maps.Keys(workloads))...)
	s.begun = s.load.begun
	only := os.Getenv("RINGCORE_SOAK_ONLY")
	rounds := slices.DeleteFunc(s.rounds(), func(r exactRound) bool {
		return only != "" && !slices.Contains(strings.Split(only, ","), r.name) || r.name == "cut-one" && s.lan == nil
	})
	if len(rounds) == 0 {
		t.Fatalf("no round of %q exists or can run here", only)
	}
	sums := make([]*exactTally, min(count, len(rounds)))
	for i := range sums {
		sums[i] = &exactTally{findings: map[string]int{}, errors: map[string]uint64{}}
	}
	defer func() {
		for i, sum := range sums {
			fmt.Printf("%-12s %s\n", rounds[i].name, sum)
		}
	}()
	for i := range count {
		r, sum := rounds[i%len(rounds)], sums[i%len(rounds)]
		if s.hold = walkHold; soaks {
			s.hold += rand.N(3 * time.Second).Round(time.Millisecond)
		}
		for _, slowest := range s.round(r, sum) {
			if soaks && !r.outage && slowest.took > exactStall+s.load.pause {
				t.Errorf("%s: stall: %s", r.name, slowest)
			}
		}
		if len(sum.findings) > 0 {
			return
		}
	}
	for _, workload := range s.load.workloads {
		for _, protocol := range []string{"Go", "RESP"} {
			if _, ok := s.load.written.Load(workload + protocol); !ok {
				t.Errorf("no write of a %s by %s has succeeded", workload, protocol)
			}
		}
	}
}

// The check can fail: a quorum bucket hands a ticket out twice, even without faults.
func TestQuorumBucketsAreNotLinearizable(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	nodes := startThree(t, "", "--buckets", "quorum", "--partitions", "16")
	load := newExactLoad(&cluster{t: t, nodes: nodes}, 4*time.Millisecond, "ticket")
	until(t, "a history is not linearizable", func() error {
		load.during(func() { <-time.After(exactCalm) })
		if !slices.ContainsFunc(load.objects, func(o *exactObject) bool { return load.verify(o) == "violation" }) {
			return fmt.Errorf("%d operations are", len(load.calls))
		}
		return nil
	})
}
