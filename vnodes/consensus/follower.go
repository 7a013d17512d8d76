package consensus

import "time"

// handleAppend follows the sender, and reports whether the log now matches the sender's up to the
// request's last entry.
func (r *Replica) handleAppend(q *Request, now time.Duration) bool {
	if q.Term < r.hard.Term {
		return false
	}
	r.enterTerm(q.Term)
	r.leader = r.config.Members[q.From].Node
	r.hard.Vote = r.leader // tells a restarted replica who holds its lease
	r.leaseHolder = r.leader
	r.leaseEnd = now + LeaseTime
	if q.Flags&Ready != 0 {
		r.settle()
	}
	if !r.matches(q.Index, q.LogTerm) {
		r.behind = q.Flags&Oldest != 0
		return false
	}
	for i := range q.Entries {
		if index := q.Index + uint64(i) + 1; !r.matches(index, q.Entries[i].Term) {
			r.log.truncate(index - 1)
			r.log.append(q.Entries[i:]...)
			r.unsaved = min(r.unsaved, index)
			break
		}
	}
	// Entries after the request's last may be an earlier leader's, so the commit index does not pass that.
	r.commit = max(r.commit, min(q.Commit, q.Index+uint64(len(q.Entries))))
	r.shared = q.Shared
	r.behind = false
	if r.Last().Term == q.Term {
		r.hard.Memory = Intact // the log has all that earlier terms have committed
	}
	return true
}

// matches reports whether this log equals the leader's up to index, where the leader's has term.
func (r *Replica) matches(index, term uint64) bool {
	return index <= r.commit || r.log.has(index, term)
}

// NeedsSnapshot reports that the leader no longer has the entries that this replica lacks. The host
// must copy the leader's records and call [Replica.Restore]. It must not wait for the leader to be
// ready, which may depend on this replica.
func (r *Replica) NeedsSnapshot() bool { return r.behind && r.leader != "" }

// Restore reports that the records durably hold the entries up to m, which the leader of term had
// applied. It returns false if that is of no use any more.
func (r *Replica) Restore(m Mark, term uint64) bool {
	if !r.NeedsSnapshot() || term != r.hard.Term || r.me == None || r.matches(m.Index, m.Term) {
		return false
	}
	r.restart(m)
	return true
}

// forgetLog empties a learner's log.
func (r *Replica) forgetLog() {
	r.enterTerm(r.hard.Term + 1) // refuses appends and snapshots that are under way
	r.restart(Mark{})
}

// restart makes the log continue after m.
func (r *Replica) restart(m Mark) {
	r.log = log{base: m}
	r.commit = m.Index
	r.applied = m.Index
	r.behind = false
	r.NotSaved()
}
