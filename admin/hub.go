package admin

import (
	"context"
	"sync"
)

// subscriberLag is how many events or log entries a subscriber may lag behind.
const subscriberLag = 256

// Hub spreads events to subscribers. The zero value is ready for use. It starts
// no goroutine that outlives its subscriber's context.
type Hub struct{ events fanOut[Event] }

// Publish hands e to every subscriber. It never blocks: one whose buffer is full
// loses its subscription, so that it notices that it has missed something.
func (h *Hub) Publish(e Event) { h.events.publish(e) }

// Subscribe returns the events from now on. The channel is closed when ctx ends,
// when the subscriber lags by more than its buffer, or when the hub closes.
func (h *Hub) Subscribe(ctx context.Context) <-chan Event { return h.events.subscribe(ctx) }

// HasSubscribers reports whether a published event would reach anyone.
func (h *Hub) HasSubscribers() bool {
	h.events.mu.Lock()
	defer h.events.mu.Unlock()
	return len(h.events.subs) > 0
}

// Close ends all subscriptions, and every later one at once.
func (h *Hub) Close() { h.events.close() }

// fanOut is a Hub of any type.
type fanOut[T any] struct {
	mu     sync.Mutex      // held only to add, remove and send, which never blocks
	subs   map[chan T]bool // whoever removes a channel closes it
	closed bool
}

func (f *fanOut[T]) publish(v T) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for ch := range f.subs {
		select {
		case ch <- v:
		default:
			f.drop(ch)
		}
	}
}

func (f *fanOut[T]) subscribe(ctx context.Context) <-chan T {
	ch := make(chan T, subscriberLag)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || ctx.Err() != nil {
		close(ch)
		return ch
	}
	if f.subs == nil {
		f.subs = make(map[chan T]bool)
	}
	f.subs[ch] = true
	context.AfterFunc(ctx, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.drop(ch)
	})
	return ch
}

func (f *fanOut[T]) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for ch := range f.subs {
		f.drop(ch)
	}
}

// drop ends a subscription, unless it has ended. The caller holds mu.
func (f *fanOut[T]) drop(ch chan T) {
	if f.subs[ch] {
		delete(f.subs, ch)
		close(ch)
	}
}
