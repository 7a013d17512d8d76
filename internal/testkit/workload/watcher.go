package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// watcher follows the feed of watchedBucket. Polls are dear, so it reads only now and then.
type watcher struct {
	busy atomic.Bool // the goroutine that sets it owns the other fields
	feed *client.Watcher
	err  error // the feed is gone, or has a change of a key that nobody wrote
}

// change is an event of the feed, and the key's value after it.
type change struct{ event, value string }

func (l *Load) startWatcher() {
	l.t.Helper()
	l.watcher = new(watcher)
	testcluster.Eventually(l.t, "watch "+watchedBucket, func() (err error) {
		l.watcher.feed, err = l.clients[0].Watch(l.t.Context(), watchedBucket, nil, "")
		return err
	})
}

// watchedBurst writes through any door. Several steps often have the same key, which a node may batch.
func watchedBurst(c *caller) {
	var steps []step
	for range 2 + c.IntN(3) {
		s := step{verb: pick(c.Rand, add, add, set, take), key: c.key()}
		if s.verb != take {
			s.arg = c.fresh()
		}
		steps = append(steps, s)
	}
	switch c.IntN(6) {
	case 0:
		c.call([]*door{goClient, embedded}, steps[0])
	case 1:
		c.call([]*door{httpAPI, goBatch, embeddedBatch, respMSET}, c.each(set, c.object.keys)...)
	case 2, 3:
		c.call(c.transactionDoors(), steps...)
	default:
		c.call([]*door{respPipeline}, steps...)
	}
	if c.IntN(10) == 0 {
		c.load.readFeed(c.workload, pick(c.Rand, nil, c.load.clients[0], c.load.clients[1]), 30*time.Millisecond)
	}
}

// readFeed gives changes to their objects until none has come for a while. If resume is not nil, it first
// resumes from its position at that client.
func (l *Load) readFeed(w *workload, resume *client.Client, quiet time.Duration) {
	if !l.watcher.busy.CompareAndSwap(false, true) {
		return
	}
	defer l.watcher.busy.Store(false)
	var err error
	if resume != nil {
		ctx, cancel := context.WithTimeout(l.t.Context(), l.timeout())
		defer cancel()
		var feed *client.Watcher
		if feed, err = resume.Watch(ctx, watchedBucket, nil, l.watcher.feed.Position()); err == nil {
			l.watcher.feed = feed
		}
	}
	for err == nil {
		ctx, cancel := context.WithTimeout(l.t.Context(), quiet+roundtrip.Call*l.roundTrip)
		var c client.Change
		if c, err = l.watcher.feed.Next(ctx); err == nil {
			l.noteChange(w, string(c.Key), change{c.Event, string(c.Value)})
		}
		cancel()
	}
	if errors.Is(err, client.ErrPositionGone) {
		l.watcher.err = err
	}
}

func (l *Load) noteChange(w *workload, key string, c change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(w.objects, func(o *object) bool { return slices.Contains(o.keys, key) }); i >= 0 {
		w.objects[i].changes[key] = append(w.objects[i].changes[key], c)
	} else {
		l.watcher.err = fmt.Errorf("the feed has %v of %s, which nobody wrote", c, key)
	}
}

// checkChanges checks that the feed has the change of each acknowledged write, once and in order. Writes do not
// overlap, and only the last may be uncertain. The last call is a read.
func checkChanges(o *object) error {
	for k, key := range o.keys {
		got := o.changes[key]
		value := ""
		optional := 0
		for _, c := range o.calls {
			for i, s := range c.steps {
				if s.key != key || s.verb == get {
					continue
				}
				if c.uncertain() {
					optional++
				}
				if c.Err() != nil {
					continue
				}
				next, result := s.apply(value)
				if result != c.replies[i].value {
					return fmt.Errorf("%s %s must return %q: %v", s.verb, key, result, c)
				}
				if s.verb == take && value == "" {
					continue
				}
				want := change{event(c.door, s.verb), next}
				if len(got) == 0 || got[0] != want {
					return fmt.Errorf("the feed of %s goes on with %v, want %v of %v", key, got[:min(len(got), 3)], want, c)
				}
				got = got[1:]
				value = next
			}
		}
		if len(got) > optional {
			return fmt.Errorf("the feed of %s ends with %v, which no write explains", key, got)
		}
		if len(got) > 0 {
			value = got[len(got)-1].value
		}
		if last := o.calls[len(o.calls)-1]; last.replies[k].value != value {
			return fmt.Errorf("the feed leaves %s at %q: %v", key, value, last)
		}
	}
	return nil
}

// event is the name that the feed gives to a write.
func event(d *door, v verb) string {
	switch {
	case v == take:
		return "del"
	case d == goTransact, d == embeddedTransact:
		return "set"
	}
	return commandNames[v]
}
