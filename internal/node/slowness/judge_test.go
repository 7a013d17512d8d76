package slowness

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const ms = time.Millisecond

var fast = Pace{Commit: ms, Trip: ms / 5, Load: 1000}

func like(p Pace, change func(*Pace)) Pace {
	change(&p)
	return p
}

// run steps a judge n times, and returns the last finding and how often the peers were asked.
func run(j *Judge, n int, own Pace, peers ...Pace) (found Finding, asked int) {
	for range n {
		found = j.Step(own, func() []Pace { asked++; return peers })
	}
	return found, asked
}

func TestComparison(t *testing.T) {
	stalls := like(fast, func(p *Pace) { p.Stall, p.Commit, p.Trip = 3*time.Second, 50*ms, 50*ms })
	disk := like(fast, func(p *Pace) { p.Commit = 30 * ms })
	link := like(fast, func(p *Pace) { p.Trip, p.Usual = 30*ms, 30*ms })
	slowed := func(p *Pace) { p.Zone, p.Usual = "b", ms }
	hot := func(p *Pace) { p.Load *= 10 }
	elsewhere := func(p *Pace) { p.Zone = "b" }
	for name, x := range map[string]struct {
		own   Pace
		peers []Pace
		want  string
	}{
		"a stalled process is blamed first": {stalls, []Pace{fast, fast}, Process},
		"disk":                              {disk, []Pace{fast, fast}, Disk},
		"link":                              {link, []Pace{fast, fast}, Link},
		"two of five":                       {disk, []Pace{disk, fast, fast, fast}, Disk},
		"three of five":                     {disk, []Pace{disk, disk, fast, fast}, ""},
		"worse than a slow cluster":         {stalls, []Pace{{Stall: 300 * ms}, {Stall: 400 * ms}}, Process},
		"behind, but fast enough":           {like(fast, func(p *Pace) { p.Commit = 10 * ms }), []Pace{fast, fast}, ""},
		"peers that write nothing":          {disk, []Pace{{Load: 1000}, {Load: 1000}, disk}, ""},
		"no peer answers":                   {stalls, nil, ""},
		"a hot key":                         {like(disk, hot), []Pace{fast, fast}, ""},
		"a hot key and a stalled process":   {like(stalls, hot), []Pace{fast, fast}, Process},
		"alone in its zone":                 {like(link, elsewhere), []Pace{fast, fast}, ""},
		"alone, and slower than it was":     {like(link, slowed), []Pace{fast, fast}, Link},
		"slower than it was, like all":      {like(link, slowed), []Pace{link, link}, ""},
		"in a distant zone":                 {like(link, elsewhere), []Pace{like(link, elsewhere), fast, fast}, ""},
		"slower than its zone":              {like(link, elsewhere), []Pace{like(fast, elsewhere), link, link}, Link},
	} {
		if found, _ := run(new(Judge), 30, x.own, x.peers...); found.Cause != x.want {
			t.Errorf("%s: found %q, want %q", name, found.Cause, x.want)
		}
	}
}

func TestPeersAreRarelyAsked(t *testing.T) {
	if _, asked := run(new(Judge), 100, fast, fast); asked > 0 {
		t.Errorf("a fast node has asked %d times", asked)
	}
	slow := Pace{Trip: 80 * ms}
	if _, asked := run(new(Judge), 100, slow, slow); asked > 100/peersFresh+1 {
		t.Errorf("a node of a slow cluster has asked %d times", asked)
	}
}

func TestRelapsesDelayTheReturn(t *testing.T) {
	var j Judge
	slow := like(fast, func(p *Pace) { p.Commit = 30 * ms })
	recovery := func() (steps int) {
		if found, _ := run(&j, confirmAfter+peersFresh, slow, fast); found.Cause != Disk {
			t.Fatalf("found %v", found)
		}
		if found, _ := run(&j, 2*longestCalm, like(fast, func(p *Pace) { p.Commit = 10 * ms }), fast); found.Cause != Disk {
			t.Fatal("a figure just below the threshold ends the finding")
		}
		for found := (Finding{Cause: Disk}); found.Cause != ""; steps++ {
			found, _ = run(&j, 1, fast, fast)
		}
		return steps
	}
	var got []int
	for range 8 {
		got = append(got, recovery())
	}
	run(&j, relapseTime, fast, fast)
	if got, want := append(got, recovery()), []int{10, 20, 40, 80, 160, 320, 640, 640, 10}; !slices.Equal(got, want) {
		t.Errorf("returned after %v intervals, want %v", got, want)
	}
}

func TestGauge(t *testing.T) {
	// pace adds readings a second apart, each changed by second.
	pace := func(second func(i int, r *Reading)) (p Pace) {
		var g Gauge
		r := Reading{At: time.Unix(1, 0)}
		for i := range window + 1 {
			r.At = r.At.Add(Interval)
			second(i, &r)
			p = g.Add(r)
		}
		return p
	}
	commit := func(r *Reading, n int, took time.Duration) {
		r.Commits, r.CommitTime = r.Commits+uint64(n), r.CommitTime+time.Duration(n)*took
		r.CommitSquares += float64(n) * took.Seconds() * took.Seconds()
	}
	if p := pace(func(_ int, r *Reading) { r.Stalled += 750 * ms }); p.Stall != 3*time.Second {
		t.Errorf("a process that runs a quarter of the time: %+v", p)
	}
	if p := pace(func(i int, r *Reading) { r.Stalled = time.Duration(min(i/3, 1)) * time.Minute }); p.Stall != 0 {
		t.Errorf("one pause: %+v", p)
	}
	if p := pace(func(_ int, r *Reading) { commit(r, 10, 20*ms) }); p.Commit != 20*ms {
		t.Errorf("a slow disk: %+v", p)
	}
	if p := pace(func(_ int, r *Reading) { commit(r, 1000, ms/3); commit(r, 2, 300*ms) }); p.Commit < 80*ms {
		t.Errorf("a disk that stalls between fast commits: %+v", p)
	}
	if p := pace(func(_ int, r *Reading) { r.Trips = map[string]time.Duration{"a": time.Second, "b": ms} }); p.Trip != ms {
		t.Errorf("one slow peer of two: %+v", p)
	}
}

func TestUsualRoundTrip(t *testing.T) {
	testenv.Long(t)
	var g Gauge
	r := Reading{At: time.Unix(1, 0)}
	want := func(what string, lasts, near, far, usual time.Duration) {
		t.Helper()
		var p Pace
		for r.Trips = map[string]time.Duration{"near": near, "far": far}; lasts > 0; lasts -= Interval {
			r.At = r.At.Add(Interval)
			p = g.Add(r)
		}
		if p.Usual.Round(ms) != usual {
			t.Errorf("%s: the usual round trip is %v, want %v", what, p.Usual, usual)
		}
	}
	want("at first", time.Minute, ms, 80*ms, ms)
	want("the near peer is down", time.Minute, 0, 80*ms, 80*ms)
	want("it is back, and the link is slow", time.Minute, 100*ms, 180*ms, ms)
	want("the link stays slow", 48*time.Hour, 100*ms, 180*ms, 100*ms)
	r.Zone = "other"
	want("the node has moved", time.Minute, 400*ms, 500*ms, 400*ms)
}
