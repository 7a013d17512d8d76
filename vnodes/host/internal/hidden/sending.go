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
	doubtTime       = 3 * DeliveryTimeout // after this, a batch without an answer has run or never will
)

// Answer says that a try has ended, and that no message has run in it but those in Step.Delivered.
type Answer struct {
	Lane   Lane
	Picked uint64 // as in Batch
	Listed bool   // the target has replied which messages have run, also in earlier tries
}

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

// add notes a try, and returns its time. Times rise, also if the clock does not.
func (s *sending) add(l Lane, last, now uint64) (picked uint64) {
	if s.changed = true; s.of(l) == nil {
		s.all = append(s.all, sent{lane: l})
	}
	e := s.of(l)
	e.last, e.picked, e.doubted = max(e.last, last), max(now, e.picked+1), e.picked
	return e.picked
}

// answered removes an outbox whose target does not take its messages, unless an earlier try may have run them.
func (s *sending) answered(a Answer) {
	switch e := s.of(a.Lane); {
	case e == nil || e.picked != a.Picked: // another leader has tried since
	case e.doubted == 0, a.Listed && a.Picked > e.doubted+uint64(doubtTime.Microseconds()):
		s.remove(func(e sent) bool { return e.lane == a.Lane })
	default:
		e.picked, s.changed = e.doubted, true
	}
}
