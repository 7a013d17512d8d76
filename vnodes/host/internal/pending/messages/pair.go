package messages

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// A message whose method the target lacks must keep its place, but only among the messages between the same two keys.
// So the target takes it out of the batch, and that pair's later ones too. They wait in its queue, all due when the
// hour of patience ends, which keeps them in the order of their IDs. Meanwhile a chore, the probe, tries the first one
// again, and runs the others when that has passed.
//
// All of these are records that an older release stores, moves and restores. It runs the messages when they are due.

const (
	maxPairBytes = calls.MaxPending / 4 // further messages stay with their sender, and hold its outbox up
	probePause   = time.Second          // at first; it grows to calls.LackingPause
	waitsBehind  = "waits behind an earlier message from the same key, whose method is missing"
)

// pair is the record of two keys between which messages wait. It lies among the names of the receiver's timers.
//
//	due u64 | first u64 | probe u64 | bytes u64
type pair struct {
	to   hidden.Owner
	from []byte

	due   uint64 // of all its messages
	first uint64 // none has a lower ID
	probe uint64 // when its chore is due
	bytes uint64 // of the messages, or more
}

func (p *pair) key() []byte { return hidden.NameKey(p.to, calls.PairName+string(p.from)) }

// pairOf returns the pair of a message or a probe; false if none of its messages wait.
func pairOf(store calls.Store, c *calls.Call) (*pair, bool) {
	p := &pair{to: c.Owner, from: c.From}
	value, _ := store.Tx.Get(p.key())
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
func (p *pair) chore() *calls.Call {
	body := append(wire.AppendString([]byte(hidden.Prefix), hidden.Prefix), 1) // a map's name, and an entry's position
	return &calls.Call{Lane: hidden.Queue, Time: p.probe, ID: p.due, Owner: p.to, From: p.from, Kind: calls.Chore, Body: body}
}

// savePair stores p, with a probe that is due after pause.
func savePair(store calls.Store, p *pair, pause time.Duration) {
	if p.probe != 0 {
		store.Tx.Delete(p.chore().RecordKey())
	}
	p.probe = hidden.Time(store.Tx.Now().Add(pause))
	chore := p.chore()
	store.Tx.Put(chore.RecordKey(), chore.Value())
	store.Tx.Put(p.key(), hidden.AppendNumbers(nil, p.due, p.first, p.probe, p.bytes))
}

// hasRoom reports whether another message of p may wait here.
func hasRoom(store calls.Store, p *pair) bool {
	return p.bytes < maxPairBytes && store.Counts().TakesMessages()
}

var errPairFull = fmt.Errorf("%s, and its target has no room for more of those", waitsBehind)

// wait stores c among the messages of its pair: behind them, unless it has an ID.
func wait(store calls.Store, p *pair, c *calls.Call) error {
	now := store.Tx.Now()
	if p.due == 0 {
		// The pair gets a time of its own, so that the probe reads no other pair's messages.
		p.due = store.NextID() + uint64(calls.LackingTime.Microseconds())
	}
	c.KeepDue()
	c.Lane = hidden.Queue
	c.Time = p.due
	if err := store.Put(c); err != nil {
		return err
	}
	p.first = min(p.first, c.ID)
	p.bytes += uint64(len(c.RecordKey()) + len(c.Body))
	pause := probePause
	if p.probe != 0 { // it stays as it is, unless the clock has gone back
		pause = min(max(time.UnixMicro(int64(p.probe)).Sub(now), 0), calls.LackingPause)
	}
	savePair(store, p, pause)
	return store.Tx.Err()
}

// Waits reports whether c is a message that waits among those of its pair.
func Waits(c *calls.Call) bool {
	return c.Lane == hidden.Queue && c.Kind == calls.Message && len(c.From) == calls.SignedSize
}

// RunOfPair runs a call of the queue that has a From: a probe, or a message whose hour is over.
func RunOfPair(store calls.Store, r calls.Runner, c *calls.Call) error {
	if c.Kind == calls.Chore {
		return probe(store, r, c)
	}
	return store.Run(r, unpaired(c))
}

// unpaired returns a message as if it had just been delivered, and had no place to keep.
func unpaired(c *calls.Call) *calls.Call {
	return &calls.Call{ID: c.ID, FirstDue: uint64(c.Due()), Owner: c.Owner, Kind: calls.Message, Body: c.Body, Trace: c.Trace, Chain: c.Chain}
}

// probe runs the waiting messages of a pair, until one must wait on or the turn is over.
func probe(store calls.Store, r calls.Runner, chore *calls.Call) error {
	p, ok := pairOf(store, chore)
	if !ok {
		return store.Tx.Err()
	}
	waiting, more, err := firstOf(store, p)
	if err != nil {
		return err
	}
	over := calls.Turn(r)
	for i := range waiting {
		c := &waiting[i]
		p.first = c.ID
		if over() {
			savePair(store, p, 0)
			return nil
		}
		stays, err := tryWaiting(store, r, c)
		if err != nil {
			return err
		}
		if stays {
			waited := calls.LackingTime - time.UnixMicro(int64(p.due)).Sub(store.Tx.Now())
			savePair(store, p, min(max(waited/4, probePause), calls.LackingPause))
			return nil
		}
		p.bytes -= min(p.bytes, uint64(len(c.RecordKey())+len(c.Body)))
	}
	if more {
		savePair(store, p, 0)
	} else {
		store.Tx.Delete(p.key())
	}
	return nil
}

// firstOf returns as many of a pair's first messages as a step runs, and whether there may be more.
func firstOf(store calls.Store, p *pair) (waiting []calls.Call, more bool, err error) {
	scan := func(from []byte, fn func([]byte, vnodes.Record) bool) error {
		return store.Scan(hidden.AppendNumbers(from, p.first), func(key []byte, r vnodes.Record) bool {
			_, due, _ := hidden.Waiting(key)
			return due == p.due && fn(key, r)
		})
	}
	size := 0
	err = calls.Each(scan, hidden.Queue, p.due, func(c calls.Call) bool {
		if Waits(&c) && c.Bucket == p.to.Bucket && bytes.Equal(c.Key, p.to.Key) && bytes.Equal(c.From, p.from) {
			waiting = append(waiting, c)
			size += len(c.Body)
		}
		more = len(waiting) == calls.PerStep || size >= calls.MaxBody
		return !more
	})
	return waiting, more, err
}

// tryWaiting runs the first message of a pair, and reports whether it keeps its place.
func tryWaiting(store calls.Store, r calls.Runner, c *calls.Call) (stays bool, err error) {
	key := c.RecordKey()
	if !store.Has(string(key)) { // it has run earlier in this step
		return false, store.Tx.Err()
	}
	failed, fatal := r.Run(c)
	switch {
	case errors.Is(fatal, &wire.Error{Code: wire.DiskFull}):
		return true, nil
	case fatal != nil:
		return false, fatal
	case calls.Lacks(failed) && c.Shows(failed.Error()):
		return true, nil
	case calls.Lacks(failed):
		return true, store.ShowError(key, 1, failed.Error())
	}
	if _, _, err := store.Take(key); err != nil || failed == nil {
		return false, err
	}
	return false, store.Retry(unpaired(c), failed)
}
