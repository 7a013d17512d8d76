package consensus

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// poll is a question to the other members: PreVote, Vote or AskTerm.
type poll struct {
	kind   Kind // 0 if there is none
	flags  Flags
	round  uint32
	size   int    // it concerns this many of the first members
	asked  bool   // false while a candidate's own vote is being saved
	open   int    // requests without an outcome
	agreed int    // the members that agree, this one included
	intact int    // the members that agree, and whose memory is intact
	stayed int    // the members counted in intact that were voters under an earlier leader
	former int    // the highest State.Former of the members counted in stayed
	term   uint64 // AskTerm: the highest one heard
}

// Campaigning reports whether an election of this replica is undecided.
func (r *Replica) Campaigning() bool { return r.poll.kind != 0 }

// Candidate reports whether that election has passed its pre-vote.
func (r *Replica) Candidate() bool { return r.poll.kind == Vote }

// Campaign tries to make this replica the leader, unless it has granted a lease to another. If its
// memory is lost, it asks for the others' terms instead.
func (r *Replica) Campaign(now time.Duration) {
	if r.me == None || r.lead != nil || r.Abstains() {
		return
	}
	switch {
	case r.hard.Memory == Lost:
		r.beginPoll(AskTerm, 0)
		r.ask()
	case r.votes() && !r.leasedToOther(r.self, now):
		var flags Flags
		if r.merge.done {
			flags = afterMerge
		}
		r.beginPoll(PreVote, flags)
		r.ask()
	}
}

func (r *Replica) leasedToOther(node ring.NodeID, now time.Duration) bool {
	return now < r.leaseEnd && r.leaseHolder != node
}

func (r *Replica) beginPoll(kind Kind, flags Flags) {
	r.poll = poll{kind: kind, flags: flags, round: r.nextRound(), size: max(r.config.Voters(), r.me+1), term: r.hard.Term}
	r.poll.agree(r.hard.Memory, r.former)
}

func (p *poll) agree(m Memory, former int) {
	p.agreed++
	if m != Intact {
		return
	}
	p.intact++
	if former > 0 {
		p.stayed++
		p.former = max(p.former, former)
	}
}

// ask sends the poll's question.
func (r *Replica) ask() {
	q := r.request(r.poll.kind)
	last := r.Last()
	q.Flags = r.poll.flags
	q.Index = last.Index
	q.LogTerm = last.Term
	if q.Kind == PreVote {
		q.Term++
	}
	for to := range r.poll.size {
		if to != r.me {
			r.outbox = append(r.outbox, Envelope{Request: q, To: to, round: r.poll.round})
			r.poll.open++
		}
	}
	r.poll.asked = true
	r.tally()
}

func (r *Replica) polled(e *Envelope, a *Response) {
	if e.Kind != r.poll.kind || e.round != r.poll.round {
		return
	}
	r.poll.open--
	r.poll.term = max(r.poll.term, a.Term)
	if a.OK {
		r.poll.agree(a.Memory, a.Former)
	}
	r.tally()
}

// tally ends the poll if it is decided.
func (r *Replica) tally() {
	p := r.poll
	overlaps := r.config.Forced <= r.hard.Settled || p.stayed >= ring.Majority(p.former) // all earlier majorities
	byMajority := p.kind != AskTerm && p.intact >= r.majority() && overlaps
	switch {
	case !byMajority && p.agreed < p.size:
		if p.open == 0 {
			r.poll = poll{}
		}
	case p.kind == AskTerm && p.size < len(r.config.Members):
		// Learners are asked only when all voters answer, since the question costs them their log.
		r.beginPoll(AskTerm, 0)
		r.poll.size = len(r.config.Members)
		r.ask()
	case p.kind == AskTerm:
		r.enterTerm(p.term + 1)
		r.hard.Memory = Recovering
	case r.hasTooFewLogs(&p) && p.flags&afterMerge == 0:
		r.poll = poll{}
		r.wantMerge()
	case p.kind == PreVote:
		r.becomeCandidate(p.flags)
	default:
		r.afterLoss = p.mayLackEntries(overlaps)
		r.becomeLeader()
	}
}

// becomeCandidate votes for this replica. It asks the others when that is saved.
func (r *Replica) becomeCandidate(flags Flags) {
	r.enterTerm(r.hard.Term + 1)
	r.hard.Vote = r.self
	r.beginPoll(Vote, flags)
}

// handleVote answers PreVote and Vote. If it refuses because there is a leader, it names that.
func (r *Replica) handleVote(q *Request, now time.Duration) (granted bool, leader int) {
	candidate := r.config.Members[q.From].Node
	switch {
	case q.Term < r.hard.Term && r.lead == nil:
		return false, None
	case r.lead != nil && (q.Kind == PreVote || q.Term <= r.hard.Term):
		r.lead.members[q.From].sent = never // it needs to hear from its leader
		return false, r.me
	case q.Flags&HandedOver == 0 && r.leasedToOther(candidate, now):
		return false, r.config.Index(r.leaseHolder)
	case q.Kind == PreVote && q.Flags&afterMerge != 0 && !r.merge.done:
		r.wantMerge()
		return false, None
	case q.Kind == PreVote:
		return q.Term > r.hard.Term && !r.AheadOf(q), None
	}
	if q.Term > r.hard.Term {
		r.enterTerm(q.Term)
		r.leaseEnd = never
	}
	if r.hard.Vote != "" && r.hard.Vote != candidate || r.AheadOf(q) {
		return false, None
	}
	r.hard.Vote = candidate
	return true, None
}

// AheadOf reports whether this replica's log is newer than that of the candidate who sent q.
func (r *Replica) AheadOf(q *Request) bool {
	last := r.Last()
	return cmp.Or(cmp.Compare(last.Term, q.LogTerm), cmp.Compare(last.Index, q.Index)) > 0
}

func (r *Replica) handleTakeOver(q *Request) bool {
	if q.Term != r.hard.Term || !r.votes() || r.Fitness == Unfit {
		return false
	}
	r.leaseEnd = never
	r.becomeCandidate(HandedOver)
	return true
}
