package ringcoretest_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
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

func counters(storage string) ringcore.Config {
	return ringcore.Config{Partitions: 8, Storage: storage, Services: []ringcore.Service{
		{Name: "counter", New: func(ringcore.Partition) ringcore.Vnode { return counter{} }},
	}}
}

// request is Node.Command or Node.Query.
type request func(context.Context, string, ringcore.Call) ([]byte, error)

func count(do request, call ringcore.Call) (uint64, error) {
	reply, err := do(context.Background(), "counter", call)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(reply), nil
}

// expect runs a command or query and compares the count.
func expect(do request, call ringcore.Call, want uint64) error {
	got, err := count(do, call)
	if err == nil && got != want {
		err = fmt.Errorf("%s is %d, want %d", call.Key, got, want)
	}
	return err
}

func TestPlainVnodeCountsExactlyThroughChanges(t *testing.T) {
	testenv.SlowUnderRace(t)
	for _, storage := range []string{"disk", "memory"} {
		t.Run(storage, func(t *testing.T) {
			t.Parallel()
			ringcoretest.Simulate(t, 3, counters(storage), countThroughChanges)
		})
	}
}

func countThroughChanges(t *testing.T, c *ringcoretest.Cluster) {
	entry, second, third := c.Node(0), c.Node(1), c.Node(2)
	var counts [16]atomic.Uint64
	for i := range counts {
		call := ringcore.Call{Key: fmt.Append(nil, "key", i)}
		defer c.Repeat(50*time.Millisecond, func() {
			n := counts[i].Load() + 1
			if err := errors.Join(expect(entry.Command, call, n), expect(entry.Query, call, n)); err != nil {
				t.Fatal(err)
			}
			counts[i].Store(n)
		})()
	}
	goesOn := func() {
		t.Helper()
		for i := range counts {
			from := counts[i].Load()
			ringcoretest.Eventually(t, "counting goes on", func() error {
				if counts[i].Load() == from {
					return fmt.Errorf("key %d stands still", i)
				}
				return nil
			})
		}
	}
	goesOn()
	c.Stop(second)
	goesOn()
	c.Restart(second)
	goesOn()
	c.Join()
	goesOn()
	c.Leave(third)
	goesOn()
}

func TestRetryGetsTheFirstReply(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 3, counters("disk"), func(t *testing.T, c *ringcoretest.Cluster) {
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
	})
}

func TestOneReplicaOfThreeAnswersOnlyStaleReads(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 3, counters("disk"), func(t *testing.T, c *ringcoretest.Cluster) {
		nodes, stale := c.Nodes(), ringcore.Call{Key: key.Key, Quorum: 1}
		if err := expect(nodes[0].Command, ringcore.Call{Key: key.Key, Quorum: 3}, 1); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			if err := expect(n.Query, stale, 1); err != nil {
				t.Fatalf("a write to all is not read from each: %v", err)
			}
		}
		c.Stop(nodes[1])
		want(t, nodes[0].Command, 2)
		c.Stop(nodes[2])
		time.Sleep(time.Second) // the lease ends
		for _, do := range []request{nodes[0].Query, nodes[0].Command} {
			if _, err := count(do, key); !errors.Is(err, ringcore.ErrQuorum) {
				t.Fatalf("without a majority: %v", err)
			}
		}
		if got, err := count(nodes[0].Query, stale); err != nil || got != 1 && got != 2 {
			t.Fatalf("a stale read: %d, %v", got, err)
		}
		c.Restart(nodes[1])
		c.Settle()
		want(t, nodes[0].Query, 2)
	})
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
	t.Parallel()
	var v rounds
	cfg := ringcore.Config{Partitions: 8, Services: []ringcore.Service{{Name: "counter", New: func(ringcore.Partition) ringcore.Vnode { return v }}}}
	ringcoretest.Simulate(t, 0, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		v.ran = make(chan struct{})
		writer, reader, _ := c.Join(), c.Join(), c.Join()
		c.Settle()
		defer c.Repeat(time.Millisecond, func() {
			if _, err := count(reader.Query, key); err != nil {
				t.Fatal(err)
			}
		})()
		for n := range uint64(200) {
			want(t, writer.Command, n+1)
		}
	})
}
