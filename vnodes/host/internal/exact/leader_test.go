package exact_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// ledTally caches the number of its records, which all its requests return. It is not Blind, and so has a leader.
type ledTally struct {
	loaded bool
	count  int
}

func (v *ledTally) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if !v.loaded {
		tx.Ascend(nil, func([]byte, vnodes.Record) bool { v.count++; return true })
		v.loaded = true
	}
	if len(cmd) > 0 {
		tx.Put(cmd, nil)
		v.count++
	}
	return []byte(strconv.Itoa(v.count)), nil
}

func (v *ledTally) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) { return v.Command(tx, nil) }

// newLedTally returns a node that is the only voter of its groups, and a maker of requests to their leader.
func newLedTally(t *testing.T) (*hosttest.Node, func(wire.Op) *wire.Request) {
	w, n := hosttest.OneNode(t, 0, func(ring.Partition) vnodes.Vnode { return new(ledTally) })
	if err := w.Commit(func(s *hosttest.State) error {
		s.Ring = s.Ring.Fence(false)
		s.Ring.N = 2
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	return n, func(op wire.Op) *wire.Request {
		r := hosttest.Request(op, w.Ring(), "kv", "a", "")
		r.Exact = true
		return r
	}
}

// A query sees only committed entries. If it filled the new vnode's fields before the restore is committed,
// they would lack its records for good.
func TestQueryDuringARestoreLeavesNoStaleFields(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n, toLeader := newLedTally(t)
		for i := range 10 {
			if got := n.Ask(toLeader(wire.OpCommand)); string(got.Body) != strconv.Itoa(i) {
				t.Fatalf("the vnode counts %v records, want %d", got, i)
			}
			restore := toLeader(wire.OpCommand)
			restore.Call.Flags, restore.Call.Body = wire.CallRestore, storage.AppendWrites(nil, []storage.Write{{Key: []byte{byte(i)}}})
			var restored, read <-chan hosttest.Answer
			hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a")).Do(func(v slot.Turn) {
				v.MarkStale(slot.Loss{Cause: slot.RecordsChanged}) // so that the query queues up behind the restore
				restored, _ = n.Send(restore)
				read, _ = n.Send(toLeader(wire.OpRead))
			})
			if a, b := <-restored, <-read; a.Code != wire.OK || b.Code != wire.OK {
				t.Fatal(a, b)
			}
		}
	})
}

// A query with R=1 fills the fields before the election that commits the end of the log.
func TestNewLeaderReplacesAVnodeThatHasOnlyAnsweredQueries(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n, toLeader := newLedTally(t)
		for i := range 5 {
			add := toLeader(wire.OpCommand)
			add.Call.Body = []byte{byte(i)}
			if got := n.Ask(add); string(got.Body) != strconv.Itoa(i+1) {
				t.Fatalf("the vnode counts %v records, want %d", got, i+1)
			}
			n.Crash()
			n.Start()
			read := toLeader(wire.OpRead)
			read.Call.Quorum = 1
			n.Ask(read)
			if err := exact.Elect(t.Context(), hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// chunkCounter is a Stream that counts the chunks written to it, and their records.
type chunkCounter struct {
	env.Stream
	chunks, records int
}

func (c *chunkCounter) WriteFrame(h *wire.Header, body []byte) error {
	if h.Flags&wire.FlagLast != 0 {
		return nil
	}
	writes, err := storage.ParseWrites(body)
	c.chunks, c.records = c.chunks+1, c.records+len(writes)
	return err
}

func (*chunkCounter) Flush() error { return nil }

func (*chunkCounter) SetDeadline(time.Time) error { return nil }

// A snapshot shares the pacer with other bulk work, and keeps its stream alive while it skips records that the follower has.
func TestSnapshotIsNotSilent(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) { n.Tune = func(c *env.Config) { c.ChunkBytes = 1 } })
		n, p := w.Node(1), hosttest.PartitionOf("a")
		n.Fill(p, 200) // of over 10 bytes each
		m := n.Host.Load()
		v := hosttest.VnodeOf(m, p)
		after := v.Store.MaxTime()
		n.MustPut("a", "new")
		var st chunkCounter
		const slice = 100 * time.Millisecond
		ctx, stop := context.WithCancel(t.Context())
		var other sync.WaitGroup
		for range 2 { // so that one is in line already whenever the other releases the pacer
			other.Go(func() {
				for _, ok := m.Env.Pacer.Begin(ctx); ok; _, ok = m.Env.Pacer.Begin(ctx) {
					system.Sleep(ctx, slice)
					m.Env.Pacer.End(ctx, 0)
				}
			})
		}
		defer other.Wait()
		defer stop()
		time.Sleep(slice / 2)
		began := time.Now()
		err := exact.SendRecords(m.Env, v, transfer.NewInbound(m.Env, &st, wire.Frame{}), after)
		took := time.Since(began)
		if err != nil || st.records != 1 || took < 100*slice || st.chunks < int(took/(3*time.Second)) {
			t.Errorf("%d records in %d chunks and %v: %v", st.records, st.chunks, took, err)
		}
	})
}
