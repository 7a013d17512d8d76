package messages

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// target is the end of an outbox's lane.
type target [6]byte

func targetOf(l hidden.Lane) (t target) {
	copy(t[:], l[len(hidden.Outboxes):])
	return t
}

var sendingKey = []byte(hidden.SendingKey)

// sent describes the tries to deliver from one outbox.
type sent struct {
	target  target
	last    uint64 // the highest Call.Number in any of them
	picked  uint64 // the time of the latest one that has no answer; it identifies that try
	doubted uint64 // the time of the one before, if that has had no answer; else 0
}

const sentSize = 6 + 3*8

const (
	// DeliveryTimeout is how long a try may run after its time. doubtTime rests on it, so it follows no measurement.
	DeliveryTimeout = 5 * time.Second
	// After doubtTime, a batch without an answer has run or never will. That is relied on only for cuts, and only if the
	// target cannot set a fence.
	doubtTime = 3 * DeliveryTimeout
)

// sending is the record under hidden.SendingKey, which lists the outboxes whose messages may have run at their target.
// A dispatch adds an outbox before its batch is sent, and removes it when it deletes those messages. So while no partition
// has this record, every message in an outbox has yet to run. A delivery writes the record of its target too, unchanged:
// that makes it the open record of messages, as in vnodes.Spanner.
//
//	each: service u32 | partition u16 | last u64 | picked u64 | doubted u64
type sending struct {
	all     []sent
	changed bool
}

func loadSending(store calls.Store) sending {
	value, _ := store.Tx.Get(sendingKey)
	s := sending{all: make([]sent, 0, len(value)/sentSize+1)}
	for ; len(value) >= sentSize; value = value[sentSize:] {
		number := func(i int) uint64 { return binary.BigEndian.Uint64(value[6+8*i:]) }
		s.all = append(s.all, sent{target(value), number(0), number(1), number(2)})
	}
	return s
}

// AppendTargets appends the services that the batches in a record under hidden.SendingKey are for, each once.
func AppendTargets(services []uint32, value []byte) []uint32 {
	for ; len(value) >= sentSize; value = value[sentSize:] {
		if id := binary.BigEndian.Uint32(value); !slices.Contains(services, id) {
			services = append(services, id)
		}
	}
	return services
}

func (s *sending) save(store calls.Store) {
	value := make([]byte, 0, len(s.all)*sentSize)
	for _, e := range s.all {
		value = append(value, e.target[:]...)
		value = hidden.AppendNumbers(value, e.last, e.picked, e.doubted)
	}
	writeSending(store, value)
}

// touchSending writes the record unchanged.
func touchSending(store calls.Store) {
	value, _ := store.Tx.Get(sendingKey)
	writeSending(store, value)
}

func writeSending(store calls.Store, value []byte) {
	if len(value) == 0 {
		store.DeleteRecord(sendingKey)
	} else {
		store.PutRecord(sendingKey, value)
	}
}

// of returns the entry of an outbox, nil if it has none.
func (s *sending) of(l hidden.Lane) *sent {
	wanted := targetOf(l)
	if i := slices.IndexFunc(s.all, func(e sent) bool { return e.target == wanted }); i >= 0 {
		return &s.all[i]
	}
	return nil
}

func (s *sending) remove(done func(sent) bool) {
	n := len(s.all)
	s.all = slices.DeleteFunc(s.all, done)
	s.changed = s.changed || len(s.all) < n
}

// close removes the entry of an outbox.
func (s *sending) close(l hidden.Lane) {
	closed := targetOf(l)
	s.remove(func(e sent) bool { return e.target == closed })
}

// add notes a try whose highest number is last, and returns the outbox's entry.
func (s *sending) add(l hidden.Lane, last, now uint64) *sent {
	s.changed = true
	if s.of(l) == nil {
		s.all = append(s.all, sent{target: targetOf(l)})
	}
	e := s.of(l)
	// An earlier try may have been longer, and may yet arrive. last never falls, so MayHaveRun covers its messages too.
	e.last = max(e.last, last)
	// answered removes the entry once all tries are accounted for. So a time that is still here is that of a try which
	// may have run unnoticed; in a new entry it is 0.
	e.doubted = e.picked
	// The time is above that of every try without an answer, whatever the clock does, so a fence there stops them all.
	e.picked = max(now, e.picked+1)
	return e
}

// begin notes a try of b, and returns the outbox's entry. A try with extra time is dated ahead by that, so that leaders
// of every release doubt it until long past its deadline.
func (s *sending) begin(b *Batch, now time.Time, fence uint64) *sent {
	last := &b.Calls[len(b.Calls)-1]
	e := s.add(last.Lane, last.Number, max(hidden.Time(now.Add(b.extraTime())), fence))
	b.began = hidden.Time(now)
	b.Picked = e.picked
	b.Doubted = e.doubted != 0
	return e
}

// answered removes an outbox after a try that has ended, unless an earlier one may have run more or may yet. What the
// receipt lists has been deleted.
func (s *sending) answered(a *Answer) {
	e := s.of(a.Lane)
	if e == nil || e.picked != a.Picked { // another leader has tried since
		return
	}
	if e.doubted == 0 || a.endsDoubt(e.doubted) {
		s.close(a.Lane)
		return
	}
	e.picked = e.doubted // that is again the latest try without an answer
	s.changed = true
}

// endsDoubt reports whether a accounts for the earlier try of that time. Its receipt counts all that this has run so far,
// and it can run no more once it is behind a fence, or long past its deadline.
func (a *Answer) endsDoubt(doubted uint64) bool {
	if a.Receipt == nil {
		return false
	}
	return a.Receipt.Fence >= a.Picked || a.began > doubted+uint64(doubtTime.Microseconds())
}

// MayHaveRun reports whether a message with that ID could be in a batch of the outbox l that has had no answer, or lie
// before one. No message's number is below its ID, so one whose ID is above every number sent is behind all batches.
func MayHaveRun(store calls.Store, l hidden.Lane, id uint64) bool {
	open := loadSending(store)
	e := open.of(l)
	return e != nil && id <= e.last
}
