package env

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
)

// Env.Now is the cluster's time, which may be set back. Whatever is compared with a stamp goes by the methods below
// instead: see package clustertime.

// ReadTime returns the cluster's time and that of stamps.
func (e *Env) ReadTime() clustertime.Reading {
	if e.Config.Timeline == nil {
		return clustertime.Reading{Time: e.Now()}
	}
	return e.Config.Timeline.Read()
}

// StampTime returns the present time of stamps.
func (e *Env) StampTime() time.Time { return e.ReadTime().Stamps() }

// StampsAgo returns the time that stamps had d ago, or an earlier one.
func (e *Env) StampsAgo(d time.Duration) time.Time {
	if e.Config.Timeline == nil {
		return e.Now().Add(-d)
	}
	return e.Config.Timeline.StampsAgo(d)
}

// KnowsLeaps reports whether StampsAgo(d) allows for all leaps of the stamps. It does not for a time before the node's start.
func (e *Env) KnowsLeaps(d time.Duration) bool {
	return e.Config.Timeline == nil || e.Config.Timeline.Spans(d)
}

// Accept makes later stamps follow the time t of one that the cluster has accepted, however far ahead that is. It
// reports false if they cannot.
func (e *Env) Accept(t uint64) bool {
	return e.Config.Timeline != nil && e.Config.Timeline.Accept(clock.Instant(t))
}

// AcceptImported is Accept for a stamp of another cluster.
func (e *Env) AcceptImported(t uint64) {
	if e.Config.Timeline != nil {
		e.Config.Timeline.Import(clock.Instant(t))
	}
}

// MayLackLead reports whether the cluster's records may be newer than the stamps that this node would issue.
func (e *Env) MayLackLead() bool { return e.Config.Timeline != nil && e.Config.Timeline.MayLackLead() }

// Overtake moves the stamps above those that were issued before the members started, and returns the time that a
// leaderless write must exceed for that; usually 0.
func (e *Env) Overtake(asFallback bool) uint64 {
	if e.Config.Timeline == nil {
		return 0
	}
	floor := e.Config.Timeline.Overtake(asFallback)
	if floor.IsZero() {
		return 0
	}
	return clock.Time(floor)
}

// hold notes the time of a stamp that was on the disk at the start.
func (e *Env) hold(t uint64) {
	if e.Config.Timeline != nil && t > 0 {
		e.Config.Timeline.Hold(clock.Instant(t))
	}
}

// Translate returns the cluster's time for one that a service has named.
func (e *Env) Translate(t time.Time) time.Time {
	if e.Config.Timeline == nil {
		return t
	}
	return e.Config.Timeline.Translate(t)
}

// TimeDoubted reports whether the cluster's time has stepped within d, and may well step back.
func (e *Env) TimeDoubted(d time.Duration) bool {
	return e.Config.Timeline != nil && e.Config.Timeline.Doubted(d)
}
