package slot_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// tally caches the number of its records, which all its requests return.
type tally struct {
	loaded bool
	count  int
}

func (v *tally) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if !v.loaded {
		tx.Ascend(nil, func([]byte, vnodes.Record) bool { v.count++; return true })
		v.loaded = true
	}
	if len(cmd) > 0 {
		tx.Put(cmd, nil)
		v.count++
	}
	if string(cmd) == "fail" {
		return nil, errors.New("as told")
	}
	return []byte(strconv.Itoa(v.count)), nil
}

func (v *tally) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) { return v.Command(tx, nil) }

func (v *tally) Cover(tx *vnodes.Tx, _ []byte, emit func(vnodes.Item) error) error {
	count, _ := v.Command(tx, nil)
	return emit(vnodes.Item{Value: count})
}

func (*tally) Blind([]byte) bool { return true }

// foreignChanges are the ways in which the record "b" reaches the vnode of "a" without a command of its own.
func foreignChanges() map[string]func(*hosttest.Node) error {
	writes := func() []storage.Write { return []storage.Write{hosttest.Write("b", "1", clock.Time(time.Now()))} }
	failure := func(a hosttest.Answer) error {
		if a.Code != wire.OK {
			return errors.New(a.String())
		}
		return nil
	}
	merge := func(from slot.Origin) func(*hosttest.Node) error {
		return func(n *hosttest.Node) error {
			return hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a")).MergeFrom(from, writes())
		}
	}
	return map[string]func(*hosttest.Node) error{
		"restore": func(n *hosttest.Node) error { return failure(restoreAt(n, "a", writes()...)) },
		"effect": func(n *hosttest.Node) error {
			req := hosttest.Request(wire.OpEffect, n.World.Ring(), "kv", "a", "")
			req.Effect = storage.AppendWrites(nil, writes())
			return failure(n.Ask(req))
		},
		"hints":  merge(slot.FromHints),
		"repair": merge(slot.FromReplica),
	}
}

func TestFieldsAreRebuiltAfterForeignChanges(t *testing.T) {
	counts := map[string]func(*hosttest.Node) []byte{
		"command": func(n *hosttest.Node) []byte { return n.Command("a", "").Body },
		"query": func(n *hosttest.Node) []byte {
			return n.Ask(hosttest.Request(wire.OpRead, n.World.Ring(), "kv", "a", "")).Body
		},
		"coverage": func(n *hosttest.Node) (count []byte) {
			c := &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: uint16(hosttest.PartitionOf("a")), Gen: 1}
			if err := n.Host.Load().Cover(n.World.T.Context(), c, func(it *wire.Item) error { count = it.Value; return nil }); err != nil {
				n.World.T.Error(err)
			}
			return count
		},
	}
	for way, change := range foreignChanges() {
		for by, count := range counts {
			hosttest.Subtest(t, way+"/"+by, func(t *testing.T) {
				_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return new(tally) })
				n.Command("a", "a")
				if err := change(n); err != nil {
					t.Fatal(err)
				}
				if got := count(n); string(got) != "2" {
					t.Errorf("the vnode counts %s records, want 2", got)
				}
			})
		}
	}
}

// The new vnode counts what is not durable yet, and not what was undone.
func TestFieldsAreRebuiltAfterUndoneWrites(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return new(tally) })
		for i := range 20 {
			added, _ := n.Send(hosttest.Request(wire.OpCommand, n.World.Ring(), "kv", "a", strconv.Itoa(i)))
			failed, _ := n.Send(hosttest.Request(wire.OpCommand, n.World.Ring(), "kv", "a", "fail"))
			if got := n.Command("a", ""); string(got.Body) != strconv.Itoa(i+1) {
				t.Fatalf("the vnode counts %v records, want %d", got, i+1)
			}
			<-added
			<-failed
		}
	})
}

// keyCache is told which records have changed.
type keyCache struct {
	hosttest.Vnode
	invalid chan<- string
}

func (v *keyCache) Invalidate(key []byte) { v.invalid <- string(key) }

func TestInvalidatorIsToldAndKept(t *testing.T) {
	for way, change := range foreignChanges() {
		hosttest.Subtest(t, way, func(t *testing.T) {
			invalid := make(chan string, 8)
			_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return &keyCache{invalid: invalid} })
			n.MustPut("a", "1")
			if err := change(n); err != nil {
				t.Fatal(err)
			}
			if got := n.Command("a", "ran"); string(got.Body) != "2" || len(invalid) != 1 || <-invalid != "b" {
				t.Errorf("the vnode has run %v commands, or was not told of b alone", got)
			}
		})
	}
}

// exclusive notes its hooks, and has queries that wait to be released.
type exclusive struct {
	hosttest.Vnode
	ctx   context.Context
	note  func(string)
	query chan struct{}
}

func (v *exclusive) Opened(ctx context.Context) error { v.ctx = ctx; v.note("opened"); return nil }

func (v *exclusive) Close() error { v.note("closed"); return nil }

func (v *exclusive) Query(*vnodes.Tx, []byte) ([]byte, error) {
	v.query <- struct{}{}
	select {
	case <-v.ctx.Done():
	case <-v.query:
	}
	v.note("queried")
	return nil, nil
}

// The context ends, then the running queries, then Close runs, and only then the successor opens.
func TestVnodeIsClosedBeforeItsSuccessorOpens(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var mu sync.Mutex
		var calls []string
		query := make(chan struct{})
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
			return &exclusive{query: query, note: func(s string) {
				mu.Lock()
				defer mu.Unlock()
				calls = append(calls, s)
			}}
		})
		n.MustPut("a", "1")
		var reader sync.WaitGroup
		reader.Go(func() { n.Ask(hosttest.Request(wire.OpRead, w.Ring(), "kv", "a", "")) })
		<-query
		n.Command("a", "panic")
		n.MustPut("a", "2")
		close(query)
		reader.Wait()
		n.Stop()
		if want := []string{"opened", "queried", "closed", "opened", "closed"}; !slices.Equal(calls, want) {
			t.Errorf("calls %v, want %v", calls, want)
		}
	})
}

// A query that has found the vnode open must not then find it current, and meet the stale one.
func TestVnodeIsOutdatedUntilItsSuccessorIsOpen(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		var v atomic.Pointer[slot.Vnode]
		_, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
			if v := v.Load(); v != nil && v.Store.Sync() == nil && !v.Outdated() {
				t.Error("the vnode counts as current while it is replaced")
			}
			return new(tally)
		})
		n.Command("a", "a")
		v.Store(hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a")))
		n.Command("a", "fail")
		n.Command("a", "")
		v.Store(nil)
	})
}
