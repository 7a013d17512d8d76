package loads

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	ms  = time.Millisecond
	sec = time.Second

	quietKey = keysOfAPartition - 1 // only bystanders call it
)

// fixedLoads are those under which some release has done worse than the one before, and their close relatives.
func fixedLoads() []load {
	all := []load{hungQueries(), besideAResize(1), besideAResize(3)}
	for _, keys := range []int{1, 300} {
		all = append(all, busyOwner(keys, 10*ms), busyOwner(keys, 500*ms))
	}
	for _, service := range []string{exact, plain} {
		all = append(all,
			burst(3, stream{service: service, method: "read", door: atLeader, calls: 200, takes: 3 * sec}),
			burst(1, stream{service: service, method: command, door: atLeader, calls: 1000, takes: 4700 * time.Microsecond}),
		)
	}
	for _, d := range []door{atLeader, atAnother, goClient} {
		all = append(all, burst(3, stream{service: exact, method: command, door: d, calls: 1000, takes: 4700 * time.Microsecond}))
	}
	for _, d := range []door{atLeader, goClient} {
		all = append(all, burst(3, stream{service: exact, method: "read", door: d, calls: 1000, takes: 3 * sec}))
	}
	for _, nodes := range []int{1, 3} {
		all = append(all, burst(nodes, stream{service: exact, method: lateRange, door: atLeader, calls: 10, takes: 3 * sec}))
	}
	return all
}

// hungQueries has three methods wait for a database that is dead, beside another service.
func hungQueries() load {
	l := load{name: "hung queries", nodes: 3}
	for _, method := range queries {
		l.streams = append(l.streams, stream{
			name: method, service: exact, method: method, door: atLeader,
			calls: 1600, every: 10 * ms, keys: 300, takes: hangs, deadline: 5 * sec, overloads: true,
		})
	}
	l.streams = append(l.streams, stream{
		name: "another service", service: neighbour, method: "read", door: atLeader,
		calls: 100, every: 250 * ms, deadline: sec,
	})
	return l
}

// busyOwner queues three seconds of work at the first replica of a leaderless partition. The others are idle.
func busyOwner(keys int, takes time.Duration) load {
	return load{name: fmt.Sprintf("an owner busy with %d keys, %v at a time", keys, takes), nodes: 3, streams: []stream{
		{name: "the backlog", service: leaderless, method: command, door: atLeader, calls: int(3 * sec / takes), keys: keys, takes: takes, deadline: 10 * sec},
		{name: "hasty writes", service: leaderless, method: command, door: goClient, calls: 10, start: 200 * ms, every: 100 * ms, deadline: 900 * ms},
	}}
}

func besideAResize(nodes int) load {
	return load{name: fmt.Sprintf("a resize of %d nodes", nodes), nodes: nodes, resize: true, streams: []stream{
		{name: "slow queries", service: exact, method: "read", door: atLeader, calls: 100, every: 200 * ms, keys: 50, takes: sec, deadline: 5 * sec},
		{name: "commands", service: exact, method: command, door: goClient, calls: 200, every: 100 * ms, key: quietKey, deadline: 5 * sec},
	}}
}

// burst sends an idle cluster what it can just do in five seconds.
func burst(nodes int, s stream) load {
	s.name = "the burst"
	s.deadline = 5 * sec
	name := fmt.Sprintf("%d times %s.%s on %d nodes, through %s", s.calls, s.service, s.method, nodes, s.door)
	return load{name: name, nodes: nodes, streams: []stream{s}}
}

// drawLoads returns loads of one busy stream and two bystanders: one in its service and partition, and one in another
// service.
func drawLoads(seed uint64, count int) (all []load) {
	r := rand.New(rand.NewPCG(seed, 0))
	for i := range count {
		l := load{nodes: pick(r, 1, 3, 3)}
		busy := drawBusy(r)
		l.resize = !busy.overloads && busy.takes <= sec && busy.deadline >= 5*sec && r.IntN(3) == 0
		l.streams = []stream{busy, drawBystander(r, "another key", busy.service), drawBystander(r, "another service", neighbour)}
		l.name = fmt.Sprintf("drawn %d, %d nodes, %d times %s.%s of %v on %d keys, every %v within %v, through %s",
			i, l.nodes, busy.calls, busy.service, busy.method, busy.takes, busy.keys, busy.every, busy.deadline, busy.door)
		all = append(all, l)
	}
	return all
}

func drawBusy(r *rand.Rand) stream {
	s := stream{
		name: "the busy one", service: pick(r, exact, exact, plain, leaderless), method: pick(r, command, "read"),
		calls: pick(r, 50, 200, 600), every: pick(r, 0, 2*ms, 10*ms), keys: pick(r, 1, 5, 300), deadline: pick(r, 300*ms, 900*ms, 5*sec, 30*sec),
	}
	s.door = drawDoor(r, s)
	if s.method == command {
		s.takes = pick(r, 0, ms, 5*ms, 40*ms)
	} else {
		s.takes = pick(r, 0, 5*ms, 200*ms, sec, 3*sec, hangs)
	}
	s.overloads = s.takes == hangs || s.longestWait() > s.deadline*8/10
	return s
}

// longestWait is how long the last call of s would take on a node that has nothing else to do. The commands of a
// partition run one after another, and queries beside each other.
func (s stream) longestWait() time.Duration {
	if s.method != command {
		return s.takes
	}
	return s.takes + time.Duration(s.calls-1)*max(s.takes-s.every, 0)
}

func drawBystander(r *rand.Rand, name, service string) stream {
	s := stream{
		name: name, service: service, method: pick(r, command, "list"),
		calls: 30, start: 50 * ms, every: 200 * ms, key: quietKey, takes: pick(r, 0, 2*ms), deadline: pick(r, 900*ms, 5*sec),
	}
	s.door = drawDoor(r, s)
	return s
}

func drawDoor(r *rand.Rand, s stream) door {
	if s.isTyped() {
		return pick(r, atLeader, atAnother, goClient, overHTTP)
	}
	return pick(r, atLeader, atAnother, goClient)
}

func pick[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }
