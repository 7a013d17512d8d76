package hidden

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// A message whose method the target lacks must keep its place, but only among the messages between the same two keys.
// So the target takes it out of the batch, and that pair's later ones too. They wait in its queue, all due when the
// hour of patience ends, which keeps them in the order of their IDs. Meanwhile a chore, the probe, tries the first one
// again, and runs the others when that has passed.
//
// All of these are records that an older release stores, moves and restores. It runs the messages when they are due.

// signedSize is the length of a Call.From that tells the keys that send apart.
const signedSize = 8

// Sign adds to the result of Sender which key of which service sends. It needs DeliveryCapability, so that no message
// without a signature follows one that waits.
func Sign(from []byte, service uint32, o Owner) []byte {
	sum := xxhash.Sum64(o.Key) ^ 3*xxhash.Sum64String(o.Bucket) ^ uint64(service)<<16
	return appendID(slices.Clip(from), sum)[:signedSize]
}

const (
	maxPairBytes = MaxPending / 4 // further messages stay with their sender, and hold its outbox up
	probePause   = time.Second    // at first; it grows to lackingPause
	pairName     = Prefix + string(tagInbox)
	waitsBehind  = "waits behind an earlier message from the same key, whose method is missing"
)

// pair is the record of two keys between which messages wait. It lies among the names of the receiver's timers.
//
//	due u64 | first u64 | probe u64 | bytes u64
type pair struct {
	to   Owner
	from []byte

	due   uint64 // of all its messages
	first uint64 // none has a lower ID
	probe uint64 // when its chore is due
	bytes uint64 // of the messages, or more
}

func (p *pair) key() []byte { return nameKey(p.to, pairName+string(p.from)) }

// pairOf returns the pair of a message or a probe; false if none of its messages wait.
func (q Calls) pairOf(c *Call) (*pair, bool) {
	p := &pair{to: c.Owner, from: c.From}
	value, _ := q.Tx.Get(p.key())
	if len(value) < 32 {
		return p, false
	}
	p.due = binary.BigEndian.Uint64(value)
	p.first = binary.BigEndian.Uint64(value[8:])
	p.probe = binary.BigEndian.Uint64(value[16:])
	p.bytes = binary.BigEndian.Uint64(value[24:])
	return p, true
}

// chore is the probe. To an older release it is the chore of an entry that no map has.
func (p *pair) chore() *Call {
	body := append(wire.AppendString([]byte(Prefix), Prefix), atFirst...)
	return &Call{Lane: Queue, Time: p.probe, ID: p.due, Owner: p.to, From: p.from, Kind: Chore, Body: body}
}

// savePair stores p, with a probe that is due after pause.
func (q Calls) savePair(p *pair, pause time.Duration) {
	if p.probe != 0 {
		q.Tx.Delete(p.chore().RecordKey())
	}
	p.probe = Time(q.Tx.Now().Add(pause))
	chore := p.chore()
	q.Tx.Put(chore.RecordKey(), chore.value())
	q.Tx.Put(p.key(), appendID(appendID(appendID(appendID(nil, p.due), p.first), p.probe), p.bytes))
}

// hasRoom reports whether another message of p may wait here.
func (q Calls) hasRoom(p *pair) bool { return p.bytes < maxPairBytes && q.state().Bytes < MaxPending }

var errPairFull = fmt.Errorf("%s, and its target has no room for more of those", waitsBehind)

// wait stores c among the messages of its pair: behind them, unless it has an ID.
func (q Calls) wait(p *pair, c *Call) error {
	now := q.Tx.Now()
	if p.due == 0 {
		q.change(func(s *state) { // a time of its own, so that the probe reads no other pair's messages
			s.lastID = max(s.lastID+1, int64(Time(now)))
			p.due = uint64(s.lastID + lackingTime.Microseconds())
		})
	}
	c.Lane = Queue
	c.Time = p.due
	if err := q.put(c); err != nil {
		return err
	}
	p.first = min(p.first, c.ID)
	p.bytes += uint64(len(c.RecordKey()) + len(c.Body))
	pause := probePause
	if p.probe != 0 { // it stays as it is, unless the clock has gone back
		pause = min(max(time.UnixMicro(int64(p.probe)).Sub(now), 0), lackingPause)
	}
	q.savePair(p, pause)
	return q.Tx.Err()
}

// waits reports whether c is a message that waits among those of its pair.
func (c *Call) waits() bool { return c.Lane == Queue && c.Kind == Message && len(c.From) == signedSize }

// runOfPair runs a call of the queue that has a From: a probe, or a message whose hour is over.
func (q Calls) runOfPair(r Runner, c *Call) error {
	if c.Kind == Chore {
		return q.probe(r, c)
	}
	return q.run(r, c.unpaired())
}

// unpaired returns a message as if it had just been delivered, and had no place to keep.
func (c *Call) unpaired() *Call { return &Call{ID: c.ID, Owner: c.Owner, Kind: Message, Body: c.Body} }

// probe runs the waiting messages of a pair, until one must wait on or the turn is over.
func (q Calls) probe(r Runner, chore *Call) error {
	p, ok := q.pairOf(chore)
	if !ok {
		return q.Tx.Err()
	}
	calls, more, err := q.firstOf(p)
	if err != nil {
		return err
	}
	over := turn(r)
	for i := range calls {
		c := &calls[i]
		p.first = c.ID
		if over() {
			q.savePair(p, 0)
			return nil
		}
		stays, err := q.tryWaiting(r, c)
		if err != nil {
			return err
		}
		if stays {
			waited := lackingTime - time.UnixMicro(int64(p.due)).Sub(q.Tx.Now())
			q.savePair(p, min(max(waited/4, probePause), lackingPause))
			return nil
		}
		p.bytes -= min(p.bytes, uint64(len(c.RecordKey())+len(c.Body)))
	}
	if more {
		q.savePair(p, 0)
	} else {
		q.Tx.Delete(p.key())
	}
	return nil
}

// firstOf returns as many of a pair's first messages as a step runs, and whether there may be more.
func (q Calls) firstOf(p *pair) (calls []Call, more bool, err error) {
	scan := func(from []byte, fn func([]byte, vnodes.Record) bool) error {
		return q.scan(appendID(from, p.first), func(key []byte, r vnodes.Record) bool {
			_, due, _ := Waiting(key)
			return due == p.due && fn(key, r)
		})
	}
	size := 0
	err = each(scan, Queue, p.due, func(c Call) bool {
		if c.waits() && c.Bucket == p.to.Bucket && bytes.Equal(c.Key, p.to.Key) && bytes.Equal(c.From, p.from) {
			calls = append(calls, c)
			size += len(c.Body)
		}
		more = len(calls) == stepCalls || size >= MaxBody
		return !more
	})
	return calls, more, err
}

// tryWaiting runs the first message of a pair, and reports whether it keeps its place.
func (q Calls) tryWaiting(r Runner, c *Call) (stays bool, err error) {
	key := c.RecordKey()
	if !q.Has(string(key)) { // it has run earlier in this step
		return false, q.Tx.Err()
	}
	failed, fatal := r.Run(c)
	switch {
	case errors.Is(fatal, &wire.Error{Code: wire.DiskFull}):
		return true, nil
	case fatal != nil:
		return false, fatal
	case Lacks(failed) && c.Shows(failed.Error()):
		return true, nil
	case Lacks(failed):
		return true, q.showError(key, 1, failed.Error())
	}
	if _, _, err := q.take(key); err != nil || failed == nil {
		return false, err
	}
	return false, q.retry(c.unpaired(), failed)
}

// Lacks reports whether err says that this version of the program lacks a method or service.
func Lacks(err error) bool {
	return errors.Is(err, &wire.Error{Code: wire.NotSupported}) && !errors.Is(err, bridge.ErrPermanent)
}

// Shows reports whether c has that error.
func (c *Call) Shows(text string) bool { return c.Error == shorten(text) }

// shorten returns the text of an error as a call stores it.
func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxError)], "") }
