package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/internal/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// lister lists a bucket through all doors without pause, and notes each answer that is
// not whole: a key missing, or twice, or partitions named as missing.
type lister struct {
	keys int

	mu    sync.Mutex
	doors []*Node
	wrong []string

	lists   atomic.Int64
	stop    context.CancelFunc
	running sync.WaitGroup
}

func startLister(keys int, doors ...*Node) *lister {
	l := &lister{keys: keys, doors: doors}
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	l.running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			l.mu.Lock()
			door := l.doors[i%len(l.doors)]
			l.mu.Unlock()
			if why := listed(door, "listed", l.keys); why != "" {
				l.mu.Lock()
				l.wrong = append(l.wrong, door.cfg.Name+": "+why)
				l.mu.Unlock()
			}
			l.lists.Add(1)
		}
	})
	return l
}

// listed lists a bucket and says what is wrong with it; nothing if it has just the keys.
func listed(n *Node, bucket string, keys int) string {
	seen := make(map[string]int)
	cover, err := n.KV().Keys(context.Background(), bucket, kv.Options{}, func(e *kv.Entry) error {
		seen[string(e.Key)]++
		return nil
	})
	if err != nil || !cover.Complete {
		return fmt.Sprintf("%v, missing %v", err, cover.Missing)
	}
	for key, times := range seen {
		if times > 1 {
			return fmt.Sprintf("%s comes %d times", key, times)
		}
	}
	if len(seen) != keys {
		return fmt.Sprintf("%d keys of %d", len(seen), keys)
	}
	return ""
}

func (l *lister) setDoors(doors ...*Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.doors = doors
}

// goesOn waits until a listing that has begun after now has ended at every door.
func (l *lister) goesOn(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	goal := l.lists.Load() + int64(len(l.doors)) + 1
	l.mu.Unlock()
	eventually(t, "listings go on", func() error {
		if now := l.lists.Load(); now < goal {
			return fmt.Errorf("%d of %d", now, goal)
		}
		return nil
	})
}

// Listings of a bucket, and of many small ones, are whole through joins, through the stop
// of one node and its return: every key once, nothing named as missing.
func TestListingsAreWholeThroughJoinsAndAStop(t *testing.T) {
	testenv.SlowUnderRace(t)
	const keys, buckets = 1000, 1200
	n1 := testNode(t, Config{Name: "n1", Partitions: 16, Replicas: 3})
	sideBySide(16, keys+buckets, func(i int) {
		bucket := "listed"
		if i >= keys {
			bucket = fmt.Sprint("bucket", i-keys)
		}
		if err := n1.KV().Put(t.Context(), bucket, fmt.Append(nil, "key", i), []byte("v"), kv.Options{}); err != nil {
			t.Error(err)
		}
	})
	l := startLister(keys, n1)
	n2 := testNode(t, Config{Name: "n2", Join: []string{n1.Info().Addr}})
	l.setDoors(n1, n2)
	dir := testenv.TempDir(t)
	n3 := testNode(t, Config{Name: "n3", Dir: dir, Join: []string{n1.Info().Addr}})
	n4 := testNode(t, Config{Name: "n4", Join: []string{n1.Info().Addr}})
	settled(t, n1, n2, n3, n4)
	l.setDoors(n1, n2, n4)
	l.goesOn(t)
	if err := n3.Close(); err != nil {
		t.Fatal(err)
	}
	l.goesOn(t)
	// More at once can starve a node of CPU until its peers time out and report partitions missing.
	sideBySide(3, buckets, func(i int) {
		if why := listed([]*Node{n1, n2, n4}[i%3], fmt.Sprint("bucket", i), 1); why != "" {
			t.Errorf("bucket %d while n3 is down: %s", i, why)
		}
	})
	n3 = testNode(t, Config{Name: "n3", Dir: dir, Join: []string{n1.Info().Addr}})
	l.setDoors(n1, n2, n3, n4)
	l.goesOn(t)
	l.stop()
	l.running.Wait()
	for _, w := range l.wrong {
		t.Error(w)
	}
	t.Logf("%d listings", l.lists.Load())
}

// sideBySide calls do with 0 to n-1 from several goroutines.
func sideBySide(workers, n int, do func(i int)) {
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := w; i < n; i += workers {
				do(i)
			}
		})
	}
	wg.Wait()
}
