package kv

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

func TestWatchersShareTheirPolls(t *testing.T) {
	requests := func(watchers int) (n int) {
		runFeedTest(t, func(t feedTest) {
			k := t.f.kv()
			var all sync.WaitGroup
			for i := range watchers {
				w, err := k.Watch(t.Context(), "b", fmt.Append(nil, i%2), "")
				t.is(err, nil)
				all.Go(func() { t.sees(w, fmt.Sprintf("set %d v", i%2)) })
			}
			t.f.requests()
			time.Sleep(time.Second)
			t.do("set 0 v", "set 1 v")
			all.Wait()
			n = t.f.requests()
		})
		return n
	}
	if one, many := requests(1), requests(200); many > one*3/2 {
		t.Errorf("%d requests for one watcher, %d for 200", one, many)
	}
}

// Watchers pause, resume from their positions and fall behind what the node keeps in memory, while
// requests fail. Each gets the changes of its keys once, in order.
func TestSharedWatchersMissNothing(t *testing.T) {
	testenv.Long(t)
	const keys, rounds = 10, 40
	runFeedTest(t, func(t feedTest) {
		k, rnd := t.f.kv(), rand.New(rand.NewPCG(1, 1))
		start := t.watch("", "", nil).Position()
		t.f.refuses(func(op wire.Op, _ *wire.Call) error {
			if op == wire.OpQuery && rnd.IntN(50) == 0 {
				return wire.Errorf(wire.Unavailable, "down")
			}
			return nil
		})
		var all sync.WaitGroup
		for i := range 24 {
			prefix, want := "k", keys*rounds
			if i%3 != 2 { // the first make the shared prefix a long one
				prefix, want = fmt.Sprint("k", i/8), rounds
			}
			all.Go(func() {
				time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				t.follow(k, prefix, start, want, rand.New(rand.NewPCG(2, uint64(i))))
			})
		}
		for round := range rounds {
			for key := range keys {
				value := fmt.Sprint(round, " ", strings.Repeat("x", (round+key)%4*40<<10))
				t.is(k.Put(t.Context(), "b", fmt.Append(nil, "k", key), []byte(value), Options{}), nil)
			}
			time.Sleep(100 * time.Millisecond)
		}
		all.Wait()
	})
}

// follow reads n changes at a changing pace. The values of each key must begin with 0, 1, 2 and so on.
func (t feedTest) follow(k *KV, prefix string, from feed.Position, n int, rnd *rand.Rand) {
	var w *feed.Watcher
	for seen, end := map[string]int{}, time.Now().Add(time.Hour); n > 0; {
		if time.Now().After(end) {
			t.Errorf("%s: %d changes are missing", prefix, n)
			return
		}
		if w == nil || rnd.IntN(40) == 0 {
			time.Sleep(time.Duration(rnd.IntN(3000)) * time.Millisecond)
			w, _ = k.Watch(t.Context(), "b", []byte(prefix), from)
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+rnd.IntN(200))*time.Millisecond)
		c, err := w.Next(ctx)
		cancel()
		if from = w.Position(); err != nil {
			continue
		}
		if want := fmt.Sprint(seen[string(c.Key)], " "); !strings.HasPrefix(string(c.Value), want) {
			t.Errorf("%s: %s is %.5q, want %s", prefix, c.Key, c.Value, want)
			return
		}
		seen[string(c.Key)]++
		n--
	}
}

func TestSharedWatchersAllLearnOfAGap(t *testing.T) {
	runFeedTest(t, func(t feedTest) {
		k := t.f.kv()
		var all sync.WaitGroup
		for range 20 {
			w, err := k.Watch(t.Context(), "b", nil, "")
			t.is(err, nil)
			all.Go(func() {
				_, err := w.Next(t.Context())
				t.is(err, codec.ErrPositionGone)
				_, err = k.Watch(t.Context(), "b", nil, w.Position())
				t.is(err, codec.ErrPositionGone)
			})
		}
		time.Sleep(time.Second)
		t.f.advance(2 * time.Hour)
		all.Wait()
		w, err := k.Watch(t.Context(), "b", nil, "")
		t.is(err, nil)
		t.do("set k 1")
		t.sees(w, "set k 1")
	})
}
