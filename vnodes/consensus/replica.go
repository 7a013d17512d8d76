package consensus

import (
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// never is earlier than any time.
const never = time.Duration(math.MinInt64 / 2)

// Replica is one member of a group. It is not safe for concurrent use. Times are readings of one
// monotonic clock.
type Replica struct {
	// Fitness is set by the host, and reported to the leader.
	Fitness Fitness
	// KeepsRecords is set by a host whose records outlast its log. It must then attend to [Replica.NeedsMerge].
	KeepsRecords bool
	// LacksRecords is set by the host while its records may lack committed writes that no other replica is known to have.
	// Unless its memory is intact, the replica then takes no part, except to tell its term.
	LacksRecords bool

	self   ring.NodeID
	config Config
	me     int // index in config; None while the replica takes no part

	hard    HardState
	log     log
	commit  uint64
	applied uint64
	shared  uint64 // as the leader has said
	former  int    // as in State, without the current gen unless a leader was ready in it

	afterLoss bool // see WonAfterLoss

	written HardState // as of the last Save
	unsaved uint64    // the first index that is in no Save

	leader      ring.NodeID // of the current term; empty if unknown
	leaseHolder ring.NodeID // only this node gets a vote before leaseEnd
	leaseEnd    time.Duration
	behind      bool // see NeedsSnapshot

	poll   poll
	merge  mergeState
	lead   *leadership // nil unless this replica leads
	round  uint32      // the last one given to an envelope
	outbox []Envelope
}

// New returns the replica of node self with the stored state s. It takes no part before
// [Replica.Configure]. The state's previous user, who may have granted a lease, had stopped by the
// time stopped.
func New(self ring.NodeID, s State, stopped time.Duration) *Replica {
	r := &Replica{
		self: self, me: None, hard: s.HardState, written: s.HardState, leaseEnd: never,
		log:    log{base: s.Applied, entries: slices.Clip(s.Entries), size: Size(s.Entries)},
		commit: s.Applied.Index, applied: s.Applied.Index, former: s.Former,
	}
	r.unsaved = r.log.last() + 1
	if s.Term > 0 && s.Vote != self {
		r.leaseHolder = s.Vote
		r.leaseEnd = stopped + LeaseTime
	}
	return r
}

// Configure sets the members. With the zero Config, or any that lacks this node, the replica stops
// taking part. A leader stays the leader, but is not ready until it has committed in the new gen.
func (r *Replica) Configure(c Config) {
	me := c.Index(r.self)
	if c.Gen < r.hard.Gen {
		me = None
	}
	if c.Gen == r.config.Gen && me == r.me {
		return
	}
	if r.votes() && r.config.Voters() == 1 {
		r.former = 1 // it has needed no leader to know all that was decided
	} else if r.former > 0 && r.me != None {
		r.former = max(r.former, r.config.Voters())
	}
	r.config = c
	r.me = me
	r.poll = poll{}
	r.merge = mergeState{}
	r.outbox = nil
	if me != None {
		r.hard.Gen = c.Gen
	}
	if r.lead == nil {
		return
	}
	if r.votes() && c.Forced <= r.hard.Settled {
		r.becomeLeader()
	} else {
		r.StepDown()
	}
}

// Config is the configuration in force.
func (r *Replica) Config() *Config { return &r.config }

// Self is this replica's index among the members; None while it takes no part.
func (r *Replica) Self() int { return r.me }

// Hard is the current hard state, which may not be saved yet.
func (r *Replica) Hard() HardState { return r.hard }

// Leader is the index of the member that leads the current term, or None if that is unknown.
func (r *Replica) Leader() int { return r.config.Index(r.leader) }

// Last identifies the newest entry.
func (r *Replica) Last() Mark { return r.log.mark(r.log.last()) }

// Commit identifies the newest entry that is known to be committed.
func (r *Replica) Commit() Mark { return r.log.mark(r.commit) }

// Applied identifies the newest entry that the records hold durably.
func (r *Replica) Applied() Mark { return r.log.mark(r.applied) }

// SetApplied reports that the records durably hold the entries up to index.
func (r *Replica) SetApplied(index uint64) { r.applied = max(r.applied, min(index, r.commit)) }

// Base identifies the entry before the oldest that the log holds.
func (r *Replica) Base() Mark { return r.log.base }

// After returns the entries after index, which is from Base to Last. They never change.
func (r *Replica) After(index uint64) []Entry { return r.log.after(index) }

// State is what another node needs to replace this replica, which must take no part any more.
func (r *Replica) State() State {
	return State{HardState: r.hard, Applied: r.Applied(), Entries: r.log.after(r.applied), Former: r.former}
}

// Dirty reports whether something must be saved before the replica can make progress.
func (r *Replica) Dirty() bool { return r.hard != r.written || r.unsaved <= r.log.last() }

// Unsaved returns what has changed since the last Save. The host calls Saved when that is durable,
// or NotSaved, before the next Unsaved, if it cannot be written.
func (r *Replica) Unsaved() Save {
	from := max(r.unsaved, r.applied+1)
	r.written = r.hard
	r.unsaved = r.log.last() + 1
	return Save{HardState: r.hard, Applied: r.Applied(), From: from, Entries: r.log.after(from - 1), All: r.log.after(r.applied)}
}

// NotSaved makes the next Save include all that a restart needs.
func (r *Replica) NotSaved() {
	r.written = HardState{}
	r.unsaved = r.applied + 1
}

// Saved reports that a Save is durable.
func (r *Replica) Saved(s Receipt) {
	if s.term != r.hard.Term || s.gen != r.config.Gen {
		return
	}
	switch {
	case r.lead != nil:
		own := &r.lead.members[r.me]
		own.match = max(own.match, s.last)
		r.advanceCommit()
	case r.poll.kind == Vote && !r.poll.asked:
		r.ask()
	}
}

// Outbox appends the requests that are due to out.
func (r *Replica) Outbox(out []Envelope, now time.Duration) []Envelope {
	if r.lead != nil {
		r.finishHandOver()
	}
	out = append(out, r.outbox...)
	r.outbox = nil
	if r.lead != nil {
		out = r.replicate(out, now)
	}
	return out
}

// Handle answers another member's request. It returns false if the request is of another gen or
// this replica cannot take part, which the sender must treat as a failure.
func (r *Replica) Handle(q *Request, now time.Duration) (Response, bool) {
	if r.me == None || q.Gen != r.config.Gen || q.From >= len(r.config.Members) || q.From == r.me {
		return Response{}, false
	}
	if q.Kind != AskTerm && (r.hard.Memory == Lost || r.Abstains()) {
		return Response{}, false
	}
	a := Response{Leader: None}
	switch q.Kind {
	case Append:
		a.OK = r.handleAppend(q, now)
	case PreVote, Vote:
		a.OK, a.Leader = r.handleVote(q, now)
	case TakeOver:
		a.OK = r.handleTakeOver(q)
	case AskTerm:
		a.OK = true
		if !r.votes() {
			r.forgetLog() // the voters may start the log anew, without asking learners
		}
	}
	a.Term = r.hard.Term
	a.Commit = r.commit
	a.Memory = r.hard.Memory
	a.Fitness = r.Fitness
	a.Former = r.former
	return a, true
}

// Receive takes the response to e.
func (r *Replica) Receive(e *Envelope, a *Response) {
	if r.me == None || e.Gen != r.config.Gen {
		return
	}
	switch {
	case a.Term > r.hard.Term && e.Kind != AskTerm:
		r.enterTerm(a.Term)
	case e.Kind == Append:
		r.appended(e, a)
	default:
		r.polled(e, a)
	}
}

// Failed reports that e got no response.
func (r *Replica) Failed(e *Envelope) {
	if r.me == None || e.Gen != r.config.Gen {
		return
	}
	if e.Kind == Append {
		r.appendFailed(e)
	} else {
		r.polled(e, &Response{})
	}
}

// StepDown ends this replica's leadership or candidacy.
func (r *Replica) StepDown() {
	if r.lead != nil {
		r.leader = ""
	}
	r.lead = nil
	r.poll = poll{}
}

func (r *Replica) enterTerm(term uint64) {
	r.StepDown()
	r.hard.Term = term
	r.hard.Vote = ""
	r.leader = ""
	r.merge = mergeState{}
}

// settle notes that a leader is ready in the current gen.
func (r *Replica) settle() {
	r.hard.Settled = r.config.Gen
	if r.votes() {
		r.former = r.config.Voters()
	}
}

func (r *Replica) votes() bool { return r.me != None && r.me < r.config.Voters() }

func (r *Replica) majority() int { return ring.Majority(r.config.Voters()) }

func (r *Replica) request(kind Kind) Request {
	return Request{Kind: kind, From: r.me, Gen: r.config.Gen, Term: r.hard.Term}
}

func (r *Replica) nextRound() uint32 {
	r.round++
	return r.round
}

// LogSize is about how many bytes the entries in memory take.
func (r *Replica) LogSize() int { return r.log.size }

// Compact drops applied entries that no member needs. It also drops those that a member may need, if
// their time is before oldest or the log is larger than limit bytes.
func (r *Replica) Compact(limit int, oldest uint64) {
	if r.lead != nil {
		r.shared = r.sharedIndex()
	}
	l := &r.log
	for l.base.Index < r.applied {
		needed := l.base.Index >= r.shared
		if needed && l.size <= limit && l.entries[0].Time >= oldest {
			return
		}
		l.dropFirst()
	}
}
