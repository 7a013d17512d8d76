package hidden

import (
	"encoding/binary"
	"slices"
	"time"
)

// SendingKey is the key of the record that lists the outboxes whose messages may have run at their target. A step adds
// an outbox before its batch is sent, and removes it when it deletes those messages. So while no partition has this
// record, every message in an outbox has yet to run. A delivery writes the record of its target too, unchanged: that
// makes it the open record of messages, as in vnodes.Spanner.
//
//	each: service u32 | partition u16 | last u64 | picked u64 | doubted u64
const SendingKey = Prefix + string(tagSending)

// sent describes the tries to deliver from one outbox.
type sent struct {
	lane    Lane
	last    uint64 // the highest Call.Number in any of them
	picked  uint64 // the time of the latest one that has no answer; it identifies that try
	doubted uint64 // the time of the one before, if that has had no answer; else 0
}

const sentSize = 6 + 3*8

const (
	// DeliveryTimeout is the deadline of a try.
	DeliveryTimeout = 5 * time.Second
	// After doubtTime, a batch without an answer has run or never will. That is relied on only for cuts, and only if the
	// target cannot set a fence.
	doubtTime = 3 * DeliveryTimeout
)

// sending is the record under SendingKey, during a step.
type sending struct {
	all     []sent
	changed bool
}

func (q Calls) sending() *sending {
	s := new(sending)
	value, _ := q.Tx.Get([]byte(SendingKey))
	for ; len(value) >= sentSize; value = value[sentSize:] {
		number := func(i int) uint64 { return binary.BigEndian.Uint64(value[6+8*i:]) }
		s.all = append(s.all, sent{Lane(outboxes + string(value[:6])), number(0), number(1), number(2)})
	}
	return s
}

func (s *sending) store(q Calls) {
	var value []byte
	for _, e := range s.all {
		value = appendID(appendID(appendID(append(value, e.lane[len(outboxes):]...), e.last), e.picked), e.doubted)
	}
	if value == nil {
		q.Tx.Delete([]byte(SendingKey))
	} else {
		q.Tx.Put([]byte(SendingKey), value)
	}
}

// of returns the entry of an outbox, nil if it has none.
func (s *sending) of(l Lane) *sent {
	if i := slices.IndexFunc(s.all, func(e sent) bool { return e.lane == l }); i >= 0 {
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
func (s *sending) close(l Lane) { s.remove(func(e sent) bool { return e.lane == l }) }

// add notes a try whose highest number is last, and returns the outbox's entry.
func (s *sending) add(l Lane, last, now uint64) *sent {
	s.changed = true
	if s.of(l) == nil {
		s.all = append(s.all, sent{lane: l})
	}
	e := s.of(l)
	e.last = max(e.last, last) // an earlier try may have been longer
	e.doubted = e.picked       // an entry outlasts a try only if that may have run unnoticed
	// The time is above that of every try without an answer, whatever the clock does, so a fence there stops them all.
	e.picked = max(now, e.picked+1)
	return e
}

// answered removes an outbox after a try that has ended, unless an earlier one may have run more or may yet. What the
// receipt lists has been deleted.
func (s *sending) answered(a *Answer) {
	switch e := s.of(a.Lane); {
	case e == nil || e.picked != a.Picked: // another leader has tried since
	case e.doubted == 0:
		s.close(a.Lane)
	case a.Receipt != nil && (a.Receipt.Fence >= a.Picked || a.Picked > e.doubted+uint64(doubtTime.Microseconds())):
		s.close(a.Lane)
	default:
		e.picked = e.doubted
		s.changed = true
	}
}
