package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// reader reads a slot's records: the log's entries that are not applied yet, laid over the store. Commands, queries and
// coverage calls share it, and each says which state of the store lies beneath.
type reader struct {
	v   *Vnode
	log *overlay.View // nil unless the call is exact
}

// ErrPartial answers a read of a key that a fallback lacks.
var ErrPartial = wire.Errorf(wire.Unavailable, "the owner is down and its fallback does not hold this key")

// partial reports whether a key that is missing here may exist on the owner.
func (r *reader) partial() bool { return r.v.ID.Fallback != "" }

// logged finds a write in the log. The record shares the log's memory.
func (r *reader) logged(key []byte) (record vnodes.Record, found bool) {
	if r.log != nil {
		record, found = r.log.Find(key)
	}
	return record, found
}

// allLogged returns the log's writes.
func (r *reader) allLogged() overlay.Overlay {
	if r.log == nil {
		return nil
	}
	return r.log.Overlay
}

// ascend visits the log's writes and the store's durable records.
func (r *reader) ascend(from []byte, fn visit) error {
	switch {
	case r.log == nil:
		return r.v.Store.Ascend(from, fn)
	case r.log.Stale:
		return r.ascendOver(r.v.Store.Ascend, from, fn)
	}
	return r.ascendOver(r.v.Store.AscendFew, from, fn) // the log makes it a snapshot
}

// ascendOver visits the log's writes and the records of stored.
func (r *reader) ascendOver(stored overlay.Scan, from []byte, fn visit) error {
	if r.log == nil {
		return stored(from, fn)
	}
	return r.log.Ascend(stored, from, fn)
}

// scanStore visits the store's records, without the log.
func (r *reader) scanStore(o storage.ScanOptions, from []byte, fn visit) error {
	st, err := r.v.Store.Inner()
	if st == nil {
		return err
	}
	return r.v.Store.Notice(storage.Scan(st, from, o, fn))
}

func (r *reader) Settled() uint64 {
	if r.partial() || r.v.env.Moving(r.v.ID.Partition) {
		return 0
	}
	_, reap := r.v.env.Config.ByService.Of(r.v.Service.Name, r.v.ID.Partition)
	return reap
}

func (r *reader) Exact() bool {
	if r.log != nil {
		return !r.log.Stale
	}
	return r.v.sole()
}

func (r *reader) Now() time.Time { return r.readTime().Time }

// readTime returns the time of the call, which is not before that of the log's last entry.
func (r *reader) readTime() clustertime.Reading {
	now := r.v.env.ReadTime()
	if r.log == nil {
		return now
	}
	if r.log.Mark.Time > clock.Time(now.Stamps()) {
		r.v.env.Accept(r.log.Mark.Time) // if far ahead, it is from a wrong clock, and moves only the stamps forward
		now = r.v.env.ReadTime()
	}
	stamps := clock.Time(now.Stamps())
	if r.log.Mark.Time > stamps {
		now.Time = now.TimeOf(clock.Instant(r.log.Mark.Time))
	} else {
		r.log.Time = max(r.log.Time, stamps)
	}
	return now
}

func (r *reader) Passed(at time.Time) bool { return r.passed(at, r.readTime()) }

// passed reports whether at is not after now. If so, later leaders must know: the log's view notes it.
func (r *reader) passed(at time.Time, now clustertime.Reading) bool {
	at = r.v.env.Translate(at)
	if now.Time.Before(at) {
		return false
	}
	if r.log != nil && clock.Time(now.StampsAt(at)) > r.log.Mark.Time {
		r.log.Expired = clock.Time(now.Stamps())
	}
	return true
}
