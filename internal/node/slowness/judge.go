package slowness

import (
	"fmt"
	"slices"
	"time"
)

// The causes of slowness.
const (
	Process = "process"
	Disk    = "disk"
	Link    = "link"
)

// Finding says why a node is slow, with the figures of its Pace and of its peers'. The zero value is none.
type Finding struct {
	Cause      string
	Own, Peers time.Duration
}

// String describes the cause, as in "n3 is slow: ...".
func (f Finding) String() string {
	switch f.Cause {
	case Process:
		percent := func(stall time.Duration) float64 { return 100 * stall.Seconds() / (stall + time.Second).Seconds() }
		return fmt.Sprintf("its process is stalled %.0f %% of the time (its peers: %.0f %%)", percent(f.Own), percent(f.Peers))
	case Disk:
		return fmt.Sprintf("a write to its disk takes %v (its peers: %v)", rounded(f.Own), rounded(f.Peers))
	case Link:
		return fmt.Sprintf("a round trip over its network link takes %v (its peers: %v)", rounded(f.Own), rounded(f.Peers))
	}
	return "the cause is its " + f.Cause // found by a newer version
}

func rounded(d time.Duration) time.Duration {
	if d >= 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	return d.Round(10 * time.Microsecond)
}

// A symptom is one figure of a Pace.
type symptom struct {
	cause      string
	figure     func(Pace) time.Duration
	least      func(own Pace) time.Duration // a lower figure is never slow
	comparable func(own, peer Pace) bool
}

// symptoms are in the order of blame: a stalled process also measures slow commits and round trips.
var symptoms = []symptom{
	{Process, func(p Pace) time.Duration { return p.Stall }, fixed(leastStall), func(_, _ Pace) bool { return true }},
	{Disk, func(p Pace) time.Duration { return p.Commit }, fixed(leastWait), func(_, peer Pace) bool { return peer.Commit > 0 }},
	{Link, trip, fixed(leastWait), func(own, peer Pace) bool { return peer.Trip > 0 && peer.Zone == own.Zone }},
	// Other zones may be nearer to each other, so against those only a link counts that has been faster.
	{Link, trip, func(own Pace) time.Duration { return max(leastWait, timesPeers*own.Usual) }, func(_, peer Pace) bool { return peer.Trip > 0 }},
}

func trip(p Pace) time.Duration { return p.Trip }

func fixed(d time.Duration) func(Pace) time.Duration {
	return func(Pace) time.Duration { return d }
}

const (
	leastStall = 125 * time.Millisecond
	leastWait  = 15 * time.Millisecond

	timesPeers = 4 // a slow node's figure is this many times the median of its peers'

	// A node with hotTimes the load of its peers, and hotLoad at least, may exceed symptom.least by hotAllowance.
	// Its load would only move on to the next node.
	hotTimes     = 2
	hotLoad      = 50
	hotAllowance = 4
)

// Times, in intervals.
const (
	confirmAfter = 3   // a node is slow for this long before that counts: its peers' paces may lag
	firstCalm    = 10  // it is fast for this long before it counts as recovered
	longestCalm  = 640 // each relapse doubles that, up to this
	relapseTime  = 60  // a later finding is no relapse
	peersFresh   = 3   // paces of peers that have acquitted the node are used again for this long
)

// A Judge follows one node's pace. The zero value has found nothing.
type Judge struct {
	found Finding
	calm  int // see firstCalm
	now   int // intervals so far
	ended int // when the last finding ended

	cause  string // of the latest comparison
	streak int    // comparisons in a row with that result

	peers []Pace
	asked int // when they were asked
}

// Step takes the node's pace, once an Interval, and returns the finding in force. It calls ask only if it needs the
// paces of peers.
func (j *Judge) Step(own Pace, ask func() []Pace) Finding {
	j.now++
	latest := j.examine(own, ask)
	j.streak++
	if latest.Cause != j.cause {
		j.cause = latest.Cause
		j.streak = 1
	}
	switch {
	case latest.Cause == j.found.Cause:
	case j.found.Cause != "":
		if j.streak >= j.calm {
			j.found = latest
			j.ended = j.now
		}
	case j.streak >= confirmAfter:
		j.found = latest
		j.calm = min(2*j.calm, longestCalm)
		if j.calm == 0 || j.now-j.ended > relapseTime {
			j.calm = firstCalm
		}
	}
	return j.found
}

// examine compares own with the peers. Only fresh paces can show it to be slow.
func (j *Judge) examine(own Pace, ask func() []Pace) Finding {
	switch {
	case !slices.ContainsFunc(symptoms, func(s symptom) bool { return j.reaches(s.figure(own), s.least(own)) }):
		return Finding{}
	case len(j.peers) > 0 && j.now-j.asked < peersFresh && j.compare(own).Cause == "":
		return Finding{}
	}
	j.peers = ask()
	j.asked = j.now
	if len(j.peers) == 0 {
		return Finding{}
	}
	return j.compare(own)
}

// compare returns the first symptom in which own is far behind j.peers.
func (j *Judge) compare(own Pace) Finding {
	if own.Pressed && j.found.Cause == "" && slices.ContainsFunc(j.peers, func(p Pace) bool { return p.Pressed }) {
		return Finding{} // the cluster is overloaded, and other leaders would not change that
	}
	allowance := time.Duration(1)
	if j.found.Cause == "" && own.Load >= max(hotLoad, hotTimes*median(j.peers, func(p Pace) float64 { return p.Load })) {
		allowance = hotAllowance
	}
	for _, s := range symptoms {
		peers := slices.DeleteFunc(slices.Clone(j.peers), func(peer Pace) bool { return !s.comparable(own, peer) })
		if len(peers) == 0 {
			continue
		}
		if usual := median(peers, s.figure); j.reaches(s.figure(own), max(allowance*s.least(own), timesPeers*usual)) {
			return Finding{s.cause, s.figure(own), usual}
		}
	}
	return Finding{}
}

// reaches reports whether a figure reaches a threshold. For a node that is slow already, half of it will do.
func (j *Judge) reaches(figure, threshold time.Duration) bool {
	return figure >= threshold || j.found.Cause != "" && figure >= threshold/2
}
