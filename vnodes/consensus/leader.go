package consensus

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	requestBytes = 256 << 10 // of entries in one request, unless the first is longer
	spareEntries = 64        // the most entries that are kept back from a spare member
	spareBytes   = 16 << 10  // the most bytes that are kept back from a spare member
	windowBytes  = 2 << 20   // of entries under way to one member
)

// leadership is the state of a leader in one term and gen.
type leadership struct {
	members   []progress
	first     uint64        // index of its first entry
	wanted    time.Duration // a confirmation of this time or later is wanted
	confirmed time.Duration // a majority has answered requests that were sent then or later
	successor int           // the member being handed over to, or None
	spare     int           // see SetSpare
}

// flow is how a leader sends to a member. Unless it streams, one request is under way at a time.
//
//	an append is    taken     → streaming; from failing → probing, if entries are waiting
//	                refused   → probing; restoring, if the leader has no earlier entries
//	                lost      → failing
type flow uint8

const (
	probing   flow = iota // to find where the logs match
	streaming             // entries are sent without waiting for answers
	restoring             // the member needs a snapshot, and gets empty requests
	failing               // the next request is empty: that is cheap, and even a full disk takes it
)

// sendsEntries reports whether requests may have entries.
func (f flow) sendsEntries() bool { return f == probing || f == streaming }

// progress is what a leader knows of one member.
type progress struct {
	match, next uint64 // the member has stored up to match; next is the first index not sent
	commit      uint64 // as the member has reported it
	flow        flow
	paused      bool // until Retry
	heartbeat   bool // an empty request is under way
	inFlight    int  // bytes
	round       uint32
	sent, heard time.Duration // when the last request, and the last answered one, were sent
	fitness     Fitness
	kept        keptSize
}

// keptSize is the Size of the entries that a spare member has not been sent. A leader's log only grows, so each entry is
// added once.
type keptSize struct {
	first   uint64 // the index of the first
	entries int
	bytes   int
}

// of returns the Size of entries, which begin at the index first.
func (k *keptSize) of(first uint64, entries []Entry) int {
	if k.first != first {
		*k = keptSize{first: first}
	}
	k.bytes += Size(entries[k.entries:])
	k.entries = len(entries)
	return k.bytes
}

func (r *Replica) becomeLeader() {
	r.poll = poll{}
	r.leader = r.self
	r.behind = false
	r.hard.Memory = Intact
	last := r.Last()
	r.lead = &leadership{members: make([]progress, len(r.config.Members)), first: last.Index + 1, wanted: never, successor: None, spare: None}
	for i := range r.lead.members {
		r.lead.members[i] = progress{next: last.Index + 1, flow: probing, round: r.nextRound(), sent: never, heard: never}
	}
	r.lead.members[r.me].heard = -never // later than any time: the leader always hears itself
	r.advanceConfirmed()
	r.log.append(Entry{Term: r.hard.Term, Time: last.Time})
}

// Leads reports whether this replica has won the current term and has not stepped down.
func (r *Replica) Leads() bool { return r.lead != nil }

// Ready reports whether this replica leads and has committed an entry in this term and gen. Only
// then does Commit cover all that earlier leaders have committed.
func (r *Replica) Ready() bool { return r.lead != nil && r.commit >= r.lead.first }

// Propose appends an entry and returns its index. The replica must lead. The entry is committed if
// Commit reaches the index while the replica leads this term.
func (r *Replica) Propose(time uint64, data []byte) uint64 {
	r.log.append(Entry{Term: r.hard.Term, Time: time, Data: data})
	return r.log.last()
}

// Confirmed is the latest time at which this leader was surely the only one. No other is elected
// within SafeLease after it, unless this one steps down.
func (r *Replica) Confirmed() time.Duration { return r.lead.confirmed }

// Confirm makes a leader contact the members, so that Confirmed reaches t. Other replicas ignore it.
func (r *Replica) Confirm(t time.Duration) {
	if r.lead != nil {
		r.lead.wanted = max(r.lead.wanted, t)
	}
}

// Copies is the number of voters that have stored this leader's entry at index.
func (r *Replica) Copies(index uint64) (n int) {
	for i := range r.config.Voters() {
		if r.lead.members[i].match >= index {
			n++
		}
	}
	return n
}

// Follower describes member i to the host of a leader.
type Follower struct {
	Lag     uint64        // entries that it lacks or does not know to be committed
	Heard   time.Duration // when the last request that it has answered was sent
	Failing bool          // the last request has failed
	NotFit  bool          // it has answered this leader, and its last answer was not Fit
}

// Follower describes another member. The replica must lead.
func (r *Replica) Follower(i int) Follower {
	p := &r.lead.members[i]
	notFit := p.heard != never && p.fitness != Fit
	return Follower{Lag: r.log.last() - min(p.match, p.commit), Heard: p.heard, Failing: p.flow == failing, NotFit: notFit}
}

// Streams reports whether member i is sent new entries without waiting for its answers. The replica must lead.
func (r *Replica) Streams(i int) bool { return r.lead.members[i].flow == streaming }

// Retry makes this leader contact member i if a request to it has failed or it does not know the
// commit index, unless a request was sent to it after quiet.
func (r *Replica) Retry(i int, quiet time.Duration) {
	if p := &r.lead.members[i]; p.sent <= quiet && (p.paused || p.inFlight == 0 && p.commit < r.commit) {
		p.paused = false
		p.sent = never
	}
}

// SetSpare makes this leader keep entries for member i until Retry, or until they fill a request.
// None ends that.
func (r *Replica) SetSpare(i int) { r.lead.spare = i }

// mayWait reports whether nothing is urgent for a spare member.
func (r *Replica) mayWait(p *progress) bool {
	if p.flow != streaming || p.sent == never || p.sent < r.lead.wanted || r.HandingOver() || p.next <= r.log.base.Index {
		return false
	}
	kept := r.log.after(p.next - 1)
	return len(kept) < spareEntries && p.kept.of(p.next, kept) < spareBytes
}

// replicate appends the requests that the members are due.
func (r *Replica) replicate(out []Envelope, now time.Duration) []Envelope {
	for to := range r.lead.members {
		if to == r.me || to == r.lead.spare && r.mayWait(&r.lead.members[to]) {
			continue
		}
		out = r.replicateTo(out, to, now)
	}
	return out
}

// replicateTo appends the requests that one member is due.
func (r *Replica) replicateTo(out []Envelope, to int, now time.Duration) []Envelope {
	p := &r.lead.members[to]
	for !p.paused && (p.flow == streaming || p.inFlight <= 0) {
		p.next = max(p.next, r.log.base.Index+1)
		prev := p.next - 1
		var entries []Entry
		if p.inFlight < windowBytes && p.flow.sendsEntries() {
			entries = limit(r.log.after(prev))
		}
		if len(entries) == 0 && p.flow == streaming {
			if p.heartbeat || p.sent != never && p.sent >= r.lead.wanted {
				break
			}
			prev = max(p.match, r.log.base.Index) // a heartbeat may overtake other requests
			p.heartbeat = true
		}
		out = append(out, Envelope{Request: r.appendRequest(prev, entries), To: to, sent: now, round: p.round})
		p.next += uint64(len(entries))
		p.inFlight += 1 + Size(entries)
		p.sent = now
	}
	return out
}

// limit returns as many of the entries as belong in one request.
func limit(entries []Entry) []Entry {
	size := 0
	for i := range entries {
		size += Size(entries[i : i+1])
		if size > requestBytes && i > 0 {
			return entries[:i]
		}
	}
	return entries
}

func (r *Replica) appendRequest(prev uint64, entries []Entry) Request {
	q := r.request(Append)
	q.Index = prev
	q.LogTerm = r.log.mark(prev).Term
	q.Commit = r.commit
	q.Shared = r.sharedIndex()
	q.Entries = entries
	if r.Ready() {
		q.Flags |= Ready
	}
	if prev == r.log.base.Index {
		q.Flags |= Oldest
	}
	return q
}

// Outran reports whether this replica leads, and has dropped entries that a member may lack.
func (r *Replica) Outran() bool {
	for i := 0; r.lead != nil && i < len(r.lead.members); i++ {
		if i != r.me && r.lead.members[i].match < r.log.base.Index {
			return true
		}
	}
	return false
}

// sharedIndex is the index up to which no member will be sent entries.
func (r *Replica) sharedIndex() uint64 {
	shared := r.commit
	for i := range r.lead.members {
		shared = min(shared, r.lead.members[i].match)
	}
	return max(shared, r.log.base.Index)
}

// progressOf returns the progress that the outcome of e concerns, nil if e is outdated.
func (r *Replica) progressOf(e *Envelope) *progress {
	if r.lead == nil || r.lead.members[e.To].round != e.round {
		return nil
	}
	return &r.lead.members[e.To]
}

func (r *Replica) appended(e *Envelope, a *Response) {
	p := r.progressOf(e)
	if p == nil {
		return
	}
	// The member's lease began when the request arrived, so counting from when it was sent errs on the safe side.
	p.heard = max(p.heard, e.sent)
	p.fitness = a.Fitness
	p.commit = a.Commit
	r.advanceConfirmed()
	if !a.OK {
		if p.flow != streaming && e.Index <= p.match {
			p.match = 0 // it has lost what it had acknowledged
		}
		r.probe(p, min(max(p.match, a.Commit), r.log.last()))
		if e.Flags&Oldest != 0 {
			p.flow = restoring
		}
		p.paused = p.flow == restoring
		return
	}
	p.inFlight -= 1 + Size(e.Entries)
	p.heartbeat = p.heartbeat && len(e.Entries) > 0
	p.match = max(p.match, e.Index+uint64(len(e.Entries)), min(a.Commit, r.log.last())) // a snapshot may have brought more
	p.next = max(p.next, p.match+1)
	if p.flow == failing && p.next <= r.log.last() {
		p.flow = probing // it has taken an empty request, and may still refuse entries
	} else {
		p.flow = streaming
	}
	r.advanceCommit()
}

func (r *Replica) appendFailed(e *Envelope) {
	if p := r.progressOf(e); p != nil {
		r.probe(p, max(p.match, e.Index))
		p.paused = true
		p.flow = failing
	}
}

// probe forgets the requests under way to a member, and continues after index.
func (r *Replica) probe(p *progress, index uint64) {
	p.next = index + 1
	p.flow = probing
	p.heartbeat = false
	p.inFlight = 0
	p.round = r.nextRound()
}

func (r *Replica) advanceCommit() {
	index := reachedByMajority(r, func(p *progress) uint64 { return p.match })
	if r.config.Shrinking {
		index = min(index, r.lead.members[r.me].match)
	}
	// Entries of earlier terms are committed only by way of a later one: Raft, §3.6.2.
	if index >= r.lead.first {
		r.commit = max(r.commit, index)
		r.settle()
	}
}

func (r *Replica) advanceConfirmed() {
	r.lead.confirmed = reachedByMajority(r, func(p *progress) time.Duration { return p.heard })
}

// reachedByMajority is the highest value that a majority of the voters has reached.
func reachedByMajority[T cmp.Ordered](r *Replica, value func(*progress) T) T {
	if m := r.lead.members; r.config.Voters() == 3 { // the usual case needs no sorting
		a, b, c := value(&m[0]), value(&m[1]), value(&m[2])
		return max(min(a, b), min(max(a, b), c))
	}
	var space [ring.MaxReplicas]T
	values := space[:r.config.Voters()]
	for i := range values {
		values[i] = value(&r.lead.members[i])
	}
	slices.Sort(values)
	return values[len(values)-ring.Majority(len(values))]
}

// HandOver makes this leader step down in favour of member to, once all entries are committed and
// that member has them. The host should stop proposing. None cancels it.
func (r *Replica) HandOver(to int) { r.lead.successor = to }

// HandingOver reports whether this replica leads and is about to hand over.
func (r *Replica) HandingOver() bool { return r.lead != nil && r.lead.successor != None }

func (r *Replica) finishHandOver() {
	if to := r.lead.successor; to != None && r.commit == r.log.last() && r.lead.members[to].match == r.commit {
		r.StepDown()
		r.outbox = append(r.outbox, Envelope{Request: r.request(TakeOver), To: to})
	}
}
