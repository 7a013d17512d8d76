package ringcoretest_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

// counter is a plain vnode: it reads what it replaces and has no Merge.
type counter struct{}

func (c counter) Command(tx *ringcore.Tx, _ []byte) ([]byte, error) {
	old, _ := c.Query(tx, nil)
	next := binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64(old)+1)
	tx.Put(tx.Key(), next)
	return next, nil
}

func (counter) Query(tx *ringcore.Tx, _ []byte) ([]byte, error) {
	if v, ok := tx.Get(tx.Key()); ok {
		return v, nil
	}
	return make([]byte, 8), nil
}

func counters(t *testing.T, storage string) *ringcoretest.Cluster {
	return ringcoretest.Start(t, 3, ringcore.Config{Partitions: 8, Storage: storage, Services: []ringcore.Service{
		{Name: "counter", New: func(ringcore.Partition) ringcore.Vnode { return counter{} }},
	}})
}

// expect runs a command or query and compares the count.
func expect(do func(context.Context, string, ringcore.Call) ([]byte, error), call ringcore.Call, want uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	reply, err := do(ctx, "counter", call)
	if err == nil && binary.BigEndian.Uint64(reply) != want {
		err = fmt.Errorf("%s is %d, want %d", call.Key, binary.BigEndian.Uint64(reply), want)
	}
	return err
}

func TestPlainVnodeCountsExactlyThroughChanges(t *testing.T) {
	for _, storage := range []string{"disk", "memory"} {
		t.Run(storage, func(t *testing.T) {
			c := counters(t, storage)
			entry := c.Node(0)
			var counts [16]atomic.Uint64
			var stop atomic.Bool
			var wg sync.WaitGroup
			defer func() { stop.Store(true); wg.Wait() }()
			for i := range counts {
				wg.Go(func() {
					pace := time.NewTicker(5 * time.Millisecond)
					defer pace.Stop()
					for call := (ringcore.Call{Key: fmt.Append(nil, "key", i)}); !stop.Load(); <-pace.C {
						n := counts[i].Load() + 1
						if err := errors.Join(expect(entry.Command, call, n), expect(entry.Query, call, n)); err != nil {
							t.Error(err)
							return
						}
						counts[i].Store(n)
					}
				})
			}
			goesOn := func(what string) {
				var from [len(counts)]uint64
				for i := range counts {
					from[i] = counts[i].Load()
				}
				ringcoretest.Eventually(t, "counting "+what, func() error {
					for i := range counts {
						if counts[i].Load() < from[i]+10 && !t.Failed() {
							return fmt.Errorf("key %d stands still", i)
						}
					}
					return nil
				})
			}
			goesOn("at first")
			second, third := c.Node(1), c.Node(2)
			c.Stop(second)
			goesOn("without a node")
			c.Restart(second)
			goesOn("after a restart")
			c.Join()
			goesOn("after a join")
			c.Leave(third)
			goesOn("after a leave")
		})
	}
}

func TestRetryGetsTheFirstReply(t *testing.T) {
	c := counters(t, "disk")
	first := time.Now()
	each := func(what string, id uint64, retry bool, want uint64) {
		t.Helper()
		for i := range 16 {
			call := ringcore.Call{Key: fmt.Append(nil, "key", i), ID: id + uint64(i)}
			if retry {
				call.Age = time.Since(first)
			}
			if err := expect(c.Node(0).Command, call, want); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
		}
	}
	each("original", 100, false, 1)
	each("its retry", 100, true, 1)
	each("a retry that overtakes its original", 200, true, 2)
	c.Stop(c.Node(1))
	each("that original, at another leader", 200, false, 2)
	each("the first retry again", 100, true, 1)
}

func TestOneReplicaOfThreeAnswersOnlyStaleReads(t *testing.T) {
	c := counters(t, "disk")
	key, nodes := []byte("key"), c.Nodes()
	if err := expect(nodes[0].Command, ringcore.Call{Key: key, Quorum: 3}, 1); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if err := expect(n.Query, ringcore.Call{Key: key, Quorum: 1}, 1); err != nil {
			t.Fatalf("a write to all is not read from each: %v", err)
		}
	}
	c.Stop(nodes[1])
	if err := expect(nodes[0].Command, ringcore.Call{Key: key}, 2); err != nil {
		t.Fatal(err)
	}
	c.Stop(nodes[2])
	ringcoretest.Eventually(t, "the lease ends", func() error {
		if err := expect(nodes[0].Query, ringcore.Call{Key: key}, 2); !errors.Is(err, ringcore.ErrQuorum) {
			return fmt.Errorf("query: %v", err)
		}
		return nil
	})
	if err := expect(nodes[0].Command, ringcore.Call{Key: key}, 3); !errors.Is(err, ringcore.ErrQuorum) {
		t.Fatalf("command without a majority: %v", err)
	}
	stale := ringcore.Call{Key: key, Quorum: 1}
	if err := expect(nodes[0].Query, stale, 2); err != nil && expect(nodes[0].Query, stale, 1) != nil {
		t.Fatal(err)
	}
	c.Restart(nodes[1])
	ringcoretest.Eventually(t, "a majority is back", func() error { return expect(nodes[0].Query, ringcore.Call{Key: key}, 2) })
}

// rounds writes the same number under many keys, and checks in commands and queries that a scan shows one number.
// A query pauses at its first record until a few commands have run, if they can.
type rounds struct{ ran chan struct{} }

const roundKeys = 100

func (r rounds) Command(tx *ringcore.Tx, _ []byte) ([]byte, error) {
	select {
	case r.ran <- struct{}{}:
	default:
	}
	old, err := r.scan(tx, 0)
	if err != nil {
		return nil, err
	}
	next := binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64(old)+1)
	for i := range roundKeys {
		tx.Put([]byte{byte(i)}, next)
	}
	return next, nil
}

func (r rounds) Query(tx *ringcore.Tx, _ []byte) ([]byte, error) { return r.scan(tx, 4) }

func (r rounds) scan(tx *ringcore.Tx, await int) ([]byte, error) {
	seen, last := map[string]int{}, make([]byte, 8)
	tx.Ascend(nil, func(_ []byte, record ringcore.Record) bool {
		for ; await > 0; await-- {
			select {
			case <-r.ran:
			case <-time.After(5 * time.Millisecond):
			}
		}
		seen[string(record.Value)]++
		copy(last, record.Value)
		return true
	})
	if len(seen) > 0 && seen[string(last)] != roundKeys {
		return nil, fmt.Errorf("the scan shows %v", seen)
	}
	return last, nil
}

func TestScanSeesOneState(t *testing.T) {
	v := rounds{make(chan struct{})}
	c := ringcoretest.Start(t, 3, ringcore.Config{Partitions: 8, Services: []ringcore.Service{
		{Name: "counter", New: func(ringcore.Partition) ringcore.Vnode { return v }},
	}})
	call := ringcore.Call{Key: []byte("key")}
	var stop atomic.Bool
	var readers sync.WaitGroup
	defer func() { stop.Store(true); readers.Wait() }()
	readers.Go(func() {
		for !stop.Load() && !t.Failed() {
			if _, err := c.Node(1).Query(context.Background(), "counter", call); err != nil {
				t.Error(err)
			}
		}
	})
	for n := uint64(1); n <= 200 && !t.Failed(); n++ {
		if err := expect(c.Node(0).Command, call, n); err != nil {
			t.Fatal(err)
		}
	}
}
