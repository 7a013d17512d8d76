package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testenv"
)

// listed lists a bucket's keys through p, with a query as r=1 besides, and counts those that
// each node gave. It is an error if the list is not whole, or has not each of so many keys once.
func listed(p *process, bucket, query string, keys int) (by map[string]int, err error) {
	resp, err := http.Get("http://" + p.http + "/v1/kv/" + bucket + "?list=keys&" + query)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	seen := make(map[string]bool)
	by = make(map[string]int)
	for lines := json.NewDecoder(resp.Body); ; {
		var line listLine
		switch err := lines.Decode(&line); {
		case err != nil:
			return nil, fmt.Errorf("%s at %s: %s, %d keys, then %w", bucket, p.name, resp.Status, len(seen), err)
		case line.Complete != nil && !*line.Complete:
			return nil, fmt.Errorf("%s at %s: partitions %v are missing, %+v", bucket, p.name, line.Missing, line.Error)
		case line.Complete != nil && len(seen) != keys:
			return nil, fmt.Errorf("%s at %s: %d keys of %d", bucket, p.name, len(seen), keys)
		case line.Complete != nil:
			return by, nil
		case line.Key == nil:
			return nil, fmt.Errorf("%s at %s: %s and no list", bucket, p.name, resp.Status)
		case seen[*line.Key]:
			return nil, fmt.Errorf("%s at %s: %s comes twice", bucket, p.name, *line.Key)
		}
		seen[*line.Key] = true
		by[line.Node]++
	}
}

// A node that is drained gives nothing to a listing, through whichever node that is asked
// for, itself included, and the listing is whole. It does again when it has resumed.
func TestDrainedNodeIsInNoPlan(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys = 300
	n1 := startProcess(t, "n1")
	nodes := []*process{n1}
	for i := 2; i <= 4; i++ {
		nodes = append(nodes, startProcess(t, fmt.Sprint("n", i), "--join", n1.addr))
	}
	settle(t, nodes...)
	putMany(t, n1, 0, keys, "v")
	// given is how many keys n3 gave to listings through all nodes, and to its own.
	given := func(query string) (all, own int) {
		t.Helper()
		for _, p := range nodes {
			by, err := listed(p, "b", query, keys)
			if err != nil {
				t.Error(err)
			}
			if all += by["n3"]; p.name == "n3" {
				own = by["n3"]
			}
		}
		return all, own
	}
	for _, draining := range []bool{false, true, false} {
		if draining {
			n1.ok("node", "drain", "n3")
		} else {
			nodes[2].ok("node", "resume")
		}
		for _, p := range nodes {
			until(t, p.name+" knows it", func() error { return p.knowsDraining("n3", draining) })
		}
		// With r=1 one replica of each partition is read: it is the plan that is listed.
		for _, query := range []string{"r=1", ""} {
			if all, own := given(query); draining && all > 0 || !draining && (own == 0 || all == own) {
				t.Errorf("draining %t, %q: %d keys come from n3, %d of them when it is asked itself", draining, query, all, own)
			}
		}
	}
}

// knowsDraining is nil if p says that a member drains, or does not.
func (p *process) knowsDraining(name string, want bool) error {
	var members []struct {
		Name     string
		Draining bool
	}
	if err := p.get("/v1/members", &members); err != nil {
		return err
	}
	for _, m := range members {
		if m.Name == name && m.Draining == want {
			return nil
		}
	}
	return fmt.Errorf("%+v", members)
}

// lister lists a bucket through its doors in turn, without pause.
type lister struct {
	keys    int
	lists   atomic.Int64
	running sync.WaitGroup
	stop    chan struct{}

	mu    sync.Mutex
	doors []*process
	wrong []error
}

func startLister(keys int, doors ...*process) *lister {
	l := &lister{keys: keys, doors: doors, stop: make(chan struct{})}
	l.running.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-l.stop:
				return
			default:
			}
			l.mu.Lock()
			door := l.doors[i%len(l.doors)]
			l.mu.Unlock()
			if _, err := listed(door, "b", "", l.keys); err != nil {
				l.mu.Lock()
				l.wrong = append(l.wrong, err)
				l.mu.Unlock()
			}
			l.lists.Add(1)
		}
	})
	return l
}

// through has l use other doors, and waits until each has given a list that began after that.
func (l *lister) through(t *testing.T, doors ...*process) {
	t.Helper()
	l.mu.Lock()
	l.doors = doors
	goal := l.lists.Load() + int64(len(doors)) + 1
	l.mu.Unlock()
	until(t, "lists go on", func() error {
		if now := l.lists.Load(); now < goal {
			return fmt.Errorf("%d of %d", now, goal)
		}
		return nil
	})
}

// end stops the lister; every list must have been whole.
func (l *lister) end(t *testing.T) {
	close(l.stop)
	l.running.Wait()
	t.Logf("%d lists", l.lists.Load())
	if len(l.wrong) > 0 {
		t.Errorf("%d of them are wrong, the first: %v", len(l.wrong), errors.Join(l.wrong[:min(3, len(l.wrong))]...))
	}
}

// Lists of a thousand keys, and of many small buckets, are whole while nodes join, while one is
// dead, and when it is back.
func TestListsAreWholeThroughJoinsAndAKill(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys, buckets = 1000, 300
	n1 := startProcess(t, "n1", "--partitions", "16")
	putMany(t, n1, 0, keys, "v")
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{n1.addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // every put was answered
	for i := range buckets {
		if err := c.Put(t.Context(), fmt.Sprint("bucket", i), []byte("k"), []byte("v"), client.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	l := startLister(keys, n1)
	n2 := startProcess(t, "n2", "--join", n1.addr)
	l.through(t, n1, n2)
	n3 := startProcess(t, "n3", "--join", n1.addr)
	n4 := startProcess(t, "n4", "--join", n1.addr)
	l.through(t, n1, n2, n4)
	settle(t, n1, n2, n3, n4)
	n3.kill()
	l.through(t, n1, n2, n4)
	var listers sync.WaitGroup
	for w, p := range []*process{n1, n2, n4} {
		listers.Go(func() {
			for i := w; i < buckets; i += 3 {
				if _, err := listed(p, fmt.Sprint("bucket", i), "", 1); err != nil {
					t.Errorf("while n3 is dead: %v", err)
				}
			}
		})
	}
	listers.Wait()
	n3.restart()
	l.through(t, n1, n2, n3, n4)
	l.end(t)
}
