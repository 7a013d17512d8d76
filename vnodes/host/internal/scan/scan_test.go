package scan_test

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
)

// slowRecords has the keys 0 to 249, and takes 20 ms for each.
type slowRecords struct{}

const recordCount = 250

func (slowRecords) Ascend(from []byte, fn scan.Visit) error {
	for i := range byte(recordCount) {
		if bytes.Compare([]byte{i}, from) < 0 {
			continue
		}
		time.Sleep(20 * time.Millisecond) // of the bubble
		if !fn([]byte{i}, vnodes.Record{}) {
			break
		}
	}
	return nil
}

func withPacer(t *testing.T, test func(*testing.T, *env.Pacer)) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return hosttest.Plain{} })
		pacer := n.Host.Load().Env.Pacer
		test(t, pacer)
		if lockIsHeld(t, pacer) {
			t.Error("the lock was not released")
		}
	})
}

func lockIsHeld(t *testing.T, pacer *env.Pacer) bool {
	ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond)
	defer cancel()
	_, ok := pacer.Begin(ctx)
	if ok {
		pacer.End(ctx, 0)
	}
	return !ok
}

// The receiver hears of a selective scan about once a second, and no sender waits under the pacer's lock.
func TestKeepAlive(t *testing.T) {
	for _, blocks := range []bool{false, true} {
		withPacer(t, func(t *testing.T, pacer *env.Pacer) {
			var taken, signs int
			s := scan.Scan{Pacer: pacer, Stretch: 2 * scan.RecordBytes, Blocks: blocks}
			s.Keep = func(key []byte, _ *vnodes.Record) bool { return key[0]%2 == 0 }
			s.Take = func([]byte, vnodes.Record) bool {
				taken++
				return lockIsHeld(t, pacer) != blocks
			}
			s.KeepAlive = func([]byte, vnodes.Record) bool {
				signs++
				return !lockIsHeld(t, pacer)
			}
			err := s.Run(t.Context(), slowRecords{})
			if err != nil || taken != recordCount/2 || signs != 4 {
				t.Errorf("blocks=%t: %d records and %d signs of life in 5 s: %v", blocks, taken, signs, err)
			}
		})
	}
}

// A scan whose context ends stops after its stretch, and does not pass for a complete one.
func TestCancelledScanFails(t *testing.T) {
	for _, blocks := range []bool{false, true} {
		withPacer(t, func(t *testing.T, pacer *env.Pacer) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			taken := 0
			s := scan.Scan{Pacer: pacer, Stretch: 2 * scan.RecordBytes, Blocks: blocks}
			s.Take = func([]byte, vnodes.Record) bool {
				taken++
				cancel()
				return true
			}
			err := s.Run(ctx, slowRecords{})
			if !errors.Is(err, context.Canceled) || taken != 2 {
				t.Errorf("blocks=%t: %d records: %v", blocks, taken, err)
			}
		})
	}
}

func TestSlicesReadEachRecordOnce(t *testing.T) {
	withPacer(t, func(t *testing.T, pacer *env.Pacer) {
		taken := 0
		slice := scan.Slice{Pacer: pacer, Take: func([]byte, vnodes.Record) bool {
			taken++
			return taken%100 != 0
		}}
		for _, want := range []int{100, 200, recordCount} {
			next, _, err := slice.Run(t.Context(), slowRecords{})
			if err != nil || taken != want || (next == nil) != (want == recordCount) {
				t.Fatalf("%d records, want %d; the next is %v: %v", taken, want, next, err)
			}
			slice.From = next
		}
	})
}
