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

// A restarted leader leaves a retry that it cannot decide to a replica that may. If there is none, it says "maybe" at once.
func TestForgottenRetryIsLeftToAFitReplica(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for name, x := range map[string]struct {
			uptime time.Duration
			b      consensus.Fitness
			up     []ring.NodeID // c has not answered
			want   wire.Code
		}{
			"one is fit":           {time.Second, consensus.Fit, []ring.NodeID{"b"}, wire.Busy},
			"one may be fit":       {time.Second, consensus.Reluctant, everybody, wire.Busy},
			"none is fit":          {time.Second, consensus.Reluctant, []ring.NodeID{"b"}, wire.Maybe},
			"late in the warm-up":  {warmUp - 1, consensus.Fit, everybody, wire.Busy},
			"long after the start": {warmUp, consensus.Fit, everybody, wire.Maybe},
		} {
			g := newTestGroup("a", x.up, everybody)
			g.set.born = time.Now().Add(-x.uptime)
			g.calls.Since = clock.Time(g.Now().Add(-time.Minute))
			winWith(g, x.b)
			a := g.checkRepeat(&wire.Request{Op: wire.OpCommand, Call: wire.Call{ID: 1, Age: time.Hour}, FirstSent: time.Now().Add(-time.Hour)})
			handsOver := g.fitness(g.uptime()) == consensus.Reluctant
			if a.do != refuseIt || a.code != x.want || handsOver != (x.uptime < warmUp) {
				t.Errorf("%s: %+v; reluctant: %t", name, a, handsOver)
			}
		}
	})
}

// winWith makes g the leader by the answers of member 1, which reports that fitness.
func winWith(g *group, fitness consensus.Fitness) {
	g.core.Campaign(0)
	for range 4 {
		save := g.core.Unsaved()
		g.core.Saved(save.Receipt())
		for _, e := range g.core.Outbox(nil, 0) {
			if e.To == 1 {
				g.core.Receive(&e, &consensus.Response{OK: true, Term: g.core.Hard().Term, Leader: consensus.None, Fitness: fitness})
			}
		}
	}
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
