package exact

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
)

// A restarted leader holds a retry that it cannot remember, for a replica that can. All commands of the
// partition wait behind it, so that must end when no hand-over is to come.
func TestForgottenRetryBlocksOnlyBriefly(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const ms = time.Millisecond
		g := newTestGroup("a", everybody, everybody)
		g.calls.Since = clock.Time(g.Now())
		for _, x := range []struct {
			name         string
			now, elected time.Duration // since the node's start
			held         bool
		}{
			{"the first", 1000 * ms, 100 * ms, true},
			{"about to hand over", 1400 * ms, 100 * ms, true},
			{"with no successor", 1500 * ms, 100 * ms, false},
			{"elected again", 2000 * ms, 1900 * ms, true},
			{"long after the start", warmUp, warmUp, false},
		} {
			g.set.born = time.Now().Add(-x.now)
			g.heard = x.elected
			a := g.checkRepeat(&wire.Request{Op: wire.OpCommand, Call: wire.Call{ID: 1, Age: time.Second}, FirstSent: time.Now().Add(-time.Second)})
			if (a.do == holdIt) != x.held || (a.do == refuseIt && a.code == wire.Maybe) == x.held {
				t.Errorf("%s: %+v", x.name, a)
			}
		}
	})
}

func TestCandidateYieldsToAPreferredOneOnce(t *testing.T) {
	g := newTestGroup("b", everybody, everybody)
	for i, x := range []struct {
		from   int
		yields bool
	}{{2, false}, {0, true}, {0, false}} {
		g.core.Campaign(0)
		q := &consensus.Request{Kind: consensus.PreVote, From: x.from, Gen: 1, Term: 1}
		a, _ := g.core.Handle(q, 0)
		if g.handled(q, &a, 0); !a.OK || g.core.Campaigning() == x.yields {
			t.Errorf("pre-vote %d: granted %v, campaigns %v", i, a.OK, g.core.Campaigning())
		}
	}
}

// refuser refuses all requests, as a replica does that has another gen, and notes their kinds.
type refuser struct{ kinds []consensus.Kind }

func (r *refuser) Send(_ ring.NodeID, _ wire.Header, body []byte, _ time.Time, done func(wire.Frame, error)) {
	var q consensus.Request
	err := q.Parse(body)
	r.kinds = append(r.kinds, q.Kind)
	done(wire.Frame{Header: wire.Header{Code: wire.Unavailable}}, err)
}

// The partition would else have no leader until the successor's time is up.
func TestFormerLeaderCampaignsWhenItsHandOverIsRefused(t *testing.T) {
	for fitness, campaigns := range map[consensus.Fitness]bool{consensus.Fit: true, consensus.Unfit: false} {
		g, others := newTestGroup("b", everybody, everybody), new(refuser)
		g.queued.Store(true) // it has no worker
		g.busy.Store(true)
		g.Config.Sender, g.core.Fitness, g.campaignAfter = others, fitness, time.Hour
		g.send("a", consensus.Envelope{Request: consensus.Request{Kind: consensus.TakeOver}}, 0)
		if slices.Contains(others.kinds, consensus.PreVote) != campaigns {
			t.Errorf("with fitness %v it has sent %v", fitness, others.kinds)
		}
	}
}

func TestReplicaBehindAOneWayCutGivesWay(t *testing.T) {
	for name, x := range map[string]struct {
		up, mutual []ring.NodeID
		fit, runs  bool
	}{
		"one link is cut": {[]ring.NodeID{"b", "c"}, []ring.NodeID{"c"}, true, true},
		"input is cut":    {[]ring.NodeID{"b", "c"}, nil, false, true},
		"output is cut":   {nil, nil, false, false},
	} {
		g := newTestGroup("a", x.up, x.mutual)
		g.campaign(time.Hour)
		if fit := g.fitness(time.Hour) == consensus.Fit; fit != x.fit || g.core.Campaigning() != x.runs {
			t.Errorf("%s: fit %v, campaigns %v", name, fit, g.core.Campaigning())
		}
	}
}

func TestMovableLeavesOutEntriesBeingApplied(t *testing.T) {
	entry := consensus.Entry{Term: 1, Data: make([]byte, maxMovedLog*2/3)}
	g := &group{core: consensus.New("a", consensus.State{Entries: []consensus.Entry{entry, entry}}, 0)}
	for applying, want := range []bool{false, true, true, true} {
		if g.applying = uint64(applying); g.movable() != want {
			t.Errorf("applying up to %d: movable is not %t", applying, want)
		}
	}
}
