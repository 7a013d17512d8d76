package expiry

import (
	"bytes"
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// The limits of a time slice.
const (
	sweepChunk = 1000    // records that are looked at
	sweepBytes = 1 << 20 // of their keys and values
	sweepSeeks = 32      // single keys or ranges, each of which may wait for the disk
)

// timeSlice is one time slice of bulk work: it reads some records, and replaces those that had expired at before.
type timeSlice struct {
	*sweeper
	schedule *background.Schedule
	before   time.Time
	rest     time.Duration // if nothing has expired, it rests this many times as long as it took

	records, size int
	left          []storage.Write // of the expired records
}

// piece is a range that has been read, and when the rest of it expires.
type piece struct {
	background.Range
	due background.Due
}

// rangeFinder returns the next range to read, at or after a key.
type rangeFinder func(from string) (background.Range, bool)

// sweepKeys sweeps the first of keys, and returns the others.
func (t *timeSlice) sweepKeys(ctx context.Context, keys []string) ([]string, error) {
	var dues []background.Due
	err := t.run(ctx, func() error {
		for len(dues) < min(len(keys), sweepSeeks) && !t.full() {
			key := []byte(keys[len(dues)])
			r, found, err := t.v.Store.Get(key)
			if err != nil {
				return err
			}
			due := background.Never
			if found {
				due = t.look(key, r)
			}
			dues = append(dues, due)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, due := range dues {
		t.schedule.SweptKey(keys[i], due)
	}
	return keys[len(dues):], nil
}

// sweepRanges sweeps the first ranges at or after from. It returns where to continue; "" if nothing is left.
func (t *timeSlice) sweepRanges(ctx context.Context, find rangeFinder, from string) (next string, err error) {
	r, more := find(from)
	if !more {
		return "", nil
	}
	var pieces []piece
	err = t.run(ctx, func() error {
		for seeks := 0; more && seeks < sweepSeeks && !t.full(); seeks++ {
			read, err := t.read(r)
			if err != nil {
				return err
			}
			pieces = append(pieces, read...)
			next = read[len(read)-1].End
			if next == "" {
				break
			}
			r, more = find(next)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	for _, p := range pieces {
		t.schedule.Swept(p.Range, p.due)
	}
	return next, nil
}

// read looks at the records of r until the time slice is full, and returns at least one piece.
func (t *timeSlice) read(r background.Range) (pieces []piece, err error) {
	zoneBytes := background.ZoneBytes(t.v.Store.FileSize())
	current := piece{r, background.Never}
	began := t.size
	var last []byte
	err = t.v.Store.AscendFew([]byte(r.First), func(key []byte, record vnodes.Record) bool {
		if r.End != "" && string(key) >= r.End {
			return false
		}
		if t.full() {
			current.End = separator(last, key)
			return false
		}
		if int64(t.size-began) >= zoneBytes {
			current.End = separator(last, key)
			pieces = append(pieces, current)
			current = piece{background.Range{First: current.End, End: r.End}, background.Never}
			began = t.size
		}
		current.due = min(current.due, t.look(key, record))
		last = append(last[:0], key...)
		return true
	})
	return append(pieces, current), err
}

// separator returns the shortest prefix of key that sorts after the smaller key last.
func separator(last, key []byte) string {
	n := 0
	for n < len(last) && n < len(key)-1 && last[n] == key[n] {
		n++
	}
	return string(key[:n+1])
}

func (t *timeSlice) full() bool { return t.records >= sweepChunk || t.size >= sweepBytes }

// look takes a record, and returns when that which is left of it expires.
func (t *timeSlice) look(key []byte, r vnodes.Record) background.Due {
	t.records++
	t.size += len(key) + len(r.Value) + storage.MinWriteSize
	at := t.v.Service.Expires(r)
	if !at.IsZero() && !at.After(t.before) {
		r = t.v.Service.Expire(r, t.before)
		r.Value = bytes.Clone(r.Value) // r itself comes back if that has failed
		t.left = append(t.left, storage.Write{Key: bytes.Clone(key), Record: r})
		at = t.v.Service.Expires(r)
	}
	return background.DueAt(at)
}

// run calls read under the pacer's lock, stores what is left of the expired records, and rests.
func (t *timeSlice) run(ctx context.Context, read func() error) (err error) {
	// No record is missed: the schedule keeps what is appended after Begin, and the sync shows the others to read.
	t.schedule.Begin()
	if err := t.v.Store.Sync(); err != nil {
		return err
	}
	began, ok := t.env.Pacer.Begin(ctx)
	if !ok {
		return ctx.Err()
	}
	cost := background.Measure(func() { err = read() })
	took := time.Since(began)
	t.env.Pacer.End(ctx, took)
	if err == nil && len(t.left) > 0 {
		err = t.v.MergeFrom(slot.FromHints, t.left)
		t.rest = sweepRest
	}
	// The rests are outside the pacer's lock, which transfers need.
	rested := time.Now().Add(min(t.rest*took, t.env.Config.SweepEvery/100))
	t.env.Budget.Spend(ctx, cost)
	if t.env.Pacer.Busy.Load() {
		system.Sleep(ctx, time.Until(rested))
	}
	return err
}
