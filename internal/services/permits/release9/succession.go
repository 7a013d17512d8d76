package release9

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/metadata/ring"
)

// This file decides which member is the keeper, which grants a task's permits to the desks of all nodes. A desk calls
// the keeper with a nudge, which asks for an update. A keeper's term ends in one of four ways:
//
//   - The keeper is lost. The desks nudge a successor, which begins a term.
//   - The keeper drains or is slow. It names a successor.
//   - The keeper cannot call a majority. It names the next member whose nudge arrives, since that one can make calls.
//   - A desk cannot call the keeper, but can call a majority. It begins a term itself.
//
// None of this needs agreement. If two members begin a term, the higher one wins, and no keeper grants a permit before it
// has counted those of all earlier terms. So a needless change costs a round of messages, and never exceeds a limit.

// chooseKeeper returns the present keeper while that is alive, and otherwise its successor.
func (l *limiter) chooseKeeper(members []ring.NodeID) ring.NodeID {
	if l.hasKeeper(members) {
		return l.term.Keeper
	}
	return l.first(slices.DeleteFunc(slices.Clone(members), func(node ring.NodeID) bool { return !l.alive(node) }))
}

func (l *limiter) hasKeeper(members []ring.NodeID) bool {
	lost := !l.alive(l.term.Keeper) && !l.wasCutOff()
	return slices.Contains(members, l.term.Keeper) && !lost
}

// first chooses the next keeper by rendezvous hashing, which spreads the task names over the members. candidates must
// not be empty.
func (l *limiter) first(candidates []ring.NodeID) ring.NodeID {
	rank := func(node ring.NodeID) uint64 { return xxhash.Sum64String(l.name.Service + l.name.Task + string(node)) }
	return slices.MaxFunc(candidates, func(a, b ring.NodeID) int { return cmp.Compare(rank(a), rank(b)) })
}

// takeNudge handles a desk's request for an update. If this node is the keeper, or becomes it now, it schedules that
// update. Otherwise the reply's term tells the sender whom to ask.
func (l *limiter) takeNudge(r *Request) {
	members := l.members()
	if l.keeper != nil && r.From != l.cfg.Self && l.keeper.isStranded(members) {
		l.handOver(r.From)
	}
	isNamed := l.term.Keeper == l.cfg.Self
	if l.keeper == nil && (isNamed || !l.hasKeeper(members)) {
		l.beginTerm()
	}
	if l.keeper == nil {
		return
	}
	from := l.keeper.link(r.From)
	from.hasNews = true
	if r.HoldsNone && r.Term == l.term { // it holds no permits, and refuses those of earlier keepers, so its count is 0
		from.counted = true
	}
}

// isStranded reports whether the keeper cannot call a majority. That is never so during the first followTime of its
// term. Otherwise the members on the small side of a split network would pass the term around without a pause.
func (k *keeper) isStranded(members []ring.NodeID) bool {
	patience := k.cfg.Stretch(followTime)
	answers := func(node ring.NodeID) bool { return k.alive(node) && !hasLasted(k.link(node).failing, patience) }
	return hasLasted(k.began, patience) && !k.majority(members, answers)
}

// handOverIfAvoided ends the term of a keeper that drains or is slow, if it reaches a member that is neither.
func (l *limiter) handOverIfAvoided(members []ring.NodeID) {
	if !l.cfg.Avoided(l.cfg.Self) {
		return
	}
	unfit := func(node ring.NodeID) bool { return l.cfg.Avoided(node) || !l.reaches(node) }
	if candidates := slices.DeleteFunc(slices.Clone(members), unfit); len(candidates) > 0 {
		l.handOver(l.first(candidates))
	}
}

// handOver makes another member the keeper of the next term. learn sends that member a nudge, on which it starts as
// keeper.
func (l *limiter) handOver(to ring.NodeID) {
	l.learn(term{Number: l.term.Number + 1, Keeper: to})
}

// noteNudge records whether a nudge has reached the keeper. If nudges have failed for followTime although this node
// reaches a majority, it makes itself the keeper.
func (l *limiter) noteNudge(failure error) {
	switch {
	case failure == nil, !l.majority(l.members(), l.reaches):
		l.unreached = time.Time{}
	case l.unreached.IsZero():
		l.unreached = time.Now()
	case hasLasted(l.unreached, l.cfg.Stretch(followTime)):
		l.beginTerm()
	}
}

// hasLasted reports whether a state that began at since is d old. The zero time stands for a state that has not begun.
func hasLasted(since time.Time, d time.Duration) bool {
	return !since.IsZero() && time.Since(since) >= d
}
