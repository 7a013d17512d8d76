package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var errDown = errors.New("the system is down")

// afterKeep is long enough for an ended run to be deleted, even one that has run out of tries.
const afterKeep = 8 * 24 * time.Hour

// fake is another system. It does the work of each idempotency key once, and has no other guard against repeats.
type fake struct {
	down         atomic.Bool
	losesReplies atomic.Bool

	mu   sync.Mutex
	seen []string // idempotency keys
	done []string // as KEY/WHAT
}

func (f *fake) do(_ context.Context, run typed.Run, what string) (none, error) {
	if f.down.Load() {
		return none{}, errDown
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Contains(f.seen, run.ID) {
		f.seen = append(f.seen, run.ID)
		f.done = append(f.done, run.Key+"/"+what)
	}
	if f.losesReplies.Load() {
		return none{}, errDown
	}
	return none{}, nil
}

func (f *fake) undo(_ context.Context, run typed.Run, what string) (none, error) {
	if f.down.Load() {
		return none{}, errDown
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.done = slices.DeleteFunc(f.done, func(work string) bool { return work == run.Key+"/"+what })
	return none{}, nil
}

func (f *fake) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen = nil
	f.done = nil
}

// want checks the work that is done, in alphabetical order.
func (f *fake) want(t *testing.T, want ...string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := slices.Sorted(slices.Values(f.done)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func only(s ringcore.Service) ringcore.Config {
	return ringcore.Config{Services: []ringcore.Service{s}, Partitions: 8, WithoutKV: true}
}

func crashAtEachStep(t *testing.T, s ringcore.Service, scenario func(*testing.T, *ringcoretest.Cluster, typed.Caller)) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts two clusters for each step")
	}
	ringcoretest.CrashAtEachStep(t, 3, only(s), func(t *testing.T, c *ringcoretest.Cluster) {
		scenario(t, c, typed.Client(c.Client(client.Config{})))
	})
}

func call[A, R any](t *testing.T, on typed.Caller, command typed.Command[A, R], key string, args A) R {
	t.Helper()
	reply, err := command.Do(t.Context(), on, key, args)
	must(t, err)
	return reply
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
