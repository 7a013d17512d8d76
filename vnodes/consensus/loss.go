package consensus

import "github.com/ringcore/ringcore/metadata/ring"

// A unanimous election is valid even if no voter's log is intact (see [Memory]). So a group can go on after any loss, but the
// winner has only the longest of the remaining logs. Say a and b commit a write that c misses, and both lose their logs: c
// wins, and denies the write. Two rules prevent that, if the host keeps its records on a disk.
//
// If a and b have lost their records too, the write may be gone, or be on volumes that will return. Only the host can find
// that out, and only an operator may give the write up. Until then the host sets [Replica.LacksRecords], and the replica
// abstains. The voter enforces this, and not the candidate, because a candidate of release 8 counts every vote.
//
// If a and b still have their records, the write is there, although in no log. So an election with too few intact logs is
// held only after each voter has merged the records of all the others. That includes the voters that lose, since any of
// them may lead next.

// mergeState says whether a replica has merged the other voters' records for an election. It ends with the term or gen.
type mergeState struct {
	round uint32 // identifies the need to the host; 0 if there is none
	done  bool
}

// Abstains reports whether this replica has neither its log nor its records to vouch for a vote.
func (r *Replica) Abstains() bool { return r.LacksRecords && r.hard.Memory != Intact }

// hasTooFewLogs reports whether a majority may have committed an entry without any of the intact voters of p.
func (r *Replica) hasTooFewLogs(p *poll) bool {
	return r.KeepsRecords && p.size > 1 && p.intact+ring.Majority(p.size) <= p.size
}

// mayLackEntries reports whether a majority may have committed an entry without any of the intact voters of p. Unless p overlaps
// all earlier majorities, those of the former voters count too.
func (p *poll) mayLackEntries(overlaps bool) bool {
	tooFewStayed := p.stayed == 0 || p.stayed+ring.Majority(p.former) <= p.former
	return p.intact+ring.Majority(p.size) <= p.size || !overlaps && tooFewStayed
}

// WonAfterLoss reports whether this replica's log may have lacked committed entries when it last won an election.
func (r *Replica) WonAfterLoss() bool { return r.afterLoss }

// wantMerge asks the host for a merge, unless that has happened.
func (r *Replica) wantMerge() {
	if r.merge.round == 0 {
		r.merge.round = r.nextRound()
	}
}

// NeedsMerge reports that an election waits for this replica. The host must durably merge the records of all other voters
// into its own, and then pass round to [Replica.Merged].
func (r *Replica) NeedsMerge() (round uint32, needs bool) {
	return r.merge.round, r.merge.round != 0 && !r.merge.done
}

// Merged reports the end of a merge that began after NeedsMerge had returned round.
func (r *Replica) Merged(round uint32) {
	if round == r.merge.round {
		r.merge.done = true
	}
}
