package consensus

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// mutant is a deliberate breach of one rule. The modelled host makes it, by misusing its replica or
// by changing the replica's input or state.
type mutant string

const (
	voteNotStored             mutant = "a vote is not stored"
	longestLogWins            mutant = "a log's length counts before its last term"
	leadsAfterRestart         mutant = "a restarted leader keeps its term"
	commitsUnmatched          mutant = "a follower commits entries that it has not matched"
	commitsEarlierTerm        mutant = "copies of an earlier term's entry commit it"
	answersBeforePredecessors mutant = "a call is answered before its predecessors"
	appliesUncommitted        mutant = "writes go into the records at once"
	grantsNoLease             mutant = "a follower acknowledges without a lease"
	lostLogVotes              mutant = "a replica votes after losing its log"
	recoveringVoteCounts      mutant = "a recovering replica's vote counts"
	forcedIgnored             mutant = "Forced is ignored"
	formerIgnored             mutant = "a forced gen's election counts only its own voters"
	shrinkingIgnored          mutant = "Shrinking is ignored"
	resizesBeforeReady        mutant = "no leader is ready between two changes"
	genNotChecked             mutant = "the gen is not checked"
	leaseForgotten            mutant = "a restart forgets the lease"
	repliesBeforeSync         mutant = "a response precedes its save"
	servesBeforeReady         mutant = "a leader serves before it is ready"
	movesWithoutState         mutant = "a move takes only the records"
	clockTooSlow              mutant = "a clock is slower than the lease allows"
)

// TestModelFindsMutants shows that the random schedules are strong enough: each mutant must break
// a safety property, not just stall or panic.
func TestModelFindsMutants(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	// The search begins at a seed that is known to find the mutant. After a change of the code it
	// may take some thousand more: note the seed that -v prints.
	for m, first := range map[mutant]uint64{
		voteNotStored:             294,
		longestLogWins:            312,
		leadsAfterRestart:         41,
		commitsUnmatched:          4,
		commitsEarlierTerm:        4730,
		answersBeforePredecessors: 0,
		appliesUncommitted:        0,
		grantsNoLease:             1,
		lostLogVotes:              5,
		recoveringVoteCounts:      0,
		forcedIgnored:             25,
		formerIgnored:             944,
		shrinkingIgnored:          5935,
		resizesBeforeReady:        4,
		genNotChecked:             1564,
		leaseForgotten:            5976,
		repliesBeforeSync:         77,
		servesBeforeReady:         4,
		movesWithoutState:         6,
		clockTooSlow:              2536,
	} {
		t.Run(string(m), func(t *testing.T) {
			for seed := first; seed < first+100_000; seed++ {
				if _, v := runRandom(seed, m, nil); v == "" || v == noProgress || strings.HasPrefix(string(v), "runtime error") {
					continue
				} else if _, without := runRandom(seed, "", nil); without == "" {
					t.Logf("seed %d: %s", seed, v)
					return
				}
			}
			t.Error("not found")
		})
	}
}

func (n *node) mutateStart() {
	switch r := n.r; n.w.mutant {
	case voteNotStored:
		r.hard.Vote = ""
	case leadsAfterRestart:
		if old := n.w.leaders[r.hard.Term]; old != nil && old.self == n.id && r.votes() {
			n.w.leaders[r.hard.Term] = r // the harm must show in the log
			r.becomeLeader()
		}
	case lostLogVotes:
		r.hard.Memory = Intact
	case leaseForgotten:
		r.leaseEnd = never
	case clockTooSlow:
		n.w.nodes[0].percent = 85
	}
}

// mutateRequest returns the arguments for Handle.
func (n *node) mutateRequest(m *message) (Request, time.Duration) {
	q, now := m.Request, n.clock()
	switch mutant := n.w.mutant; {
	case mutant == longestLogWins && q.Kind != Append && q.Index != n.r.Last().Index:
		q.LogTerm = n.r.Last().Term
	case mutant == grantsNoLease && q.Kind == Append:
		now -= LeaseTime
	case mutant == genNotChecked && n.r.config.Index(m.from.id) != None:
		q.Gen, q.From = n.r.config.Gen, n.r.config.Index(m.from.id)
	}
	return q, now
}

func (n *node) mutateHandled(q *Request, a *Response) {
	switch r := n.r; {
	case n.w.mutant == commitsUnmatched && q.Kind == Append && q.Term == a.Term:
		r.commit = max(r.commit, min(q.Commit, r.log.last()))
	case n.w.mutant == recoveringVoteCounts:
		a.Memory = Intact
	case n.w.mutant == formerIgnored:
		a.Former, r.former = min(a.Former, 1), min(r.former, 1)
	}
}

func (n *node) mutateReceived() {
	if r := n.r; n.w.mutant == commitsEarlierTerm && r.Leads() {
		r.commit = max(r.commit, reachedByMajority(r, func(p *progress) uint64 { return p.match }))
	}
}
