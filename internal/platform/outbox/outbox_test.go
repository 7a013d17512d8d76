package outbox

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// corked runs f in a bubble with an outbox whose frames arrive on a channel, those of one
// write together.
func corked(t *testing.T, f func(k *socket.Cork, o *Outbox, writes chan int)) {
	bubble.Run(t, func(t *testing.T) {
		c, other := net.Pipe()
		k := new(socket.Cork)
		o := New(c, Config{Cork: k, Limit: 1 << 20})
		writes := make(chan int, 100)
		var both sync.WaitGroup
		both.Go(func() { _ = o.Run() })
		both.Go(func() {
			b := make([]byte, 1<<20)
			for {
				n, err := other.Read(b)
				if err != nil {
					return
				}
				writes <- n / wire.HeaderSize
			}
		})
		f(k, o, writes)
		o.Close()
		_ = c.Close()
		both.Wait()
	})
}

func queue(t *testing.T, o *Outbox, frames int) {
	t.Helper()
	for range frames {
		if err := o.Force(&wire.Header{Kind: wire.KindReply}, nil); err != nil {
			t.Fatal(err)
		}
	}
}

// expect waits until nothing moves any more, and wants these writes to have been made.
func expect(t *testing.T, writes chan int, frames ...int) {
	t.Helper()
	synctest.Wait()
	if len(writes) != len(frames) {
		t.Fatalf("%d writes, want %d", len(writes), len(frames))
	}
	for _, want := range frames {
		if n := <-writes; n != want {
			t.Fatalf("a write of %d frames, want %d", n, want)
		}
	}
}

// What is queued while the cork is held goes in one write; without it, at once.
func TestCork(t *testing.T) {
	corked(t, func(k *socket.Cork, o *Outbox, writes chan int) {
		queue(t, o, 1)
		expect(t, writes, 1)
		k.Hold()
		k.Hold()
		queue(t, o, 3)
		expect(t, writes)
		k.Release() // the other one may be busy for longer
		expect(t, writes, 3)
		queue(t, o, 2)
		expect(t, writes)
		k.Release()
		expect(t, writes, 2)
		queue(t, o, 1)
		expect(t, writes, 1)
	})
}

// Whoever holds the cork for long holds up nobody for longer than two looks of the watch.
func TestCorkIsHeldForLong(t *testing.T) {
	corked(t, func(k *socket.Cork, o *Outbox, writes chan int) {
		k.Hold()
		defer k.Release()
		for range 3 {
			queue(t, o, 2)
			expect(t, writes)
			time.Sleep(2 * socket.CorkTick)
			expect(t, writes, 2)
			time.Sleep(time.Second)
		}
	})
}

// A frame that lingers goes with the next one that does not, by flush, or after a while.
func TestLinger(t *testing.T) {
	linger := func(o *Outbox) { _ = o.Offer(&wire.Header{Kind: wire.KindRequest}, nil, true) }
	corked(t, func(k *socket.Cork, o *Outbox, writes chan int) {
		linger(o)
		linger(o)
		expect(t, writes)
		queue(t, o, 1)
		expect(t, writes, 3)
		linger(o)
		o.Flush()
		expect(t, writes, 1)
		linger(o)
		expect(t, writes)
		time.Sleep(3 * socket.CorkTick)
		expect(t, writes, 1)
		for range maxLinger/wire.HeaderSize + 1 {
			linger(o)
		}
		expect(t, writes, maxLinger/wire.HeaderSize+1) // too much to wait any longer
	})
}

// overTCP runs f with an outbox on a real connection, whose other end is other. It runs in a bubble, where the cork's
// timer cannot fire before f blocks: on a busy machine the real one would take frames from a Release.
func overTCP(t *testing.T, f func(t *testing.T, k *socket.Cork, o *Outbox, other net.Conn)) {
	bubble.Run(t, func(t *testing.T) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close() //nolint:errcheck // nothing is left to lose
		c, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close() //nolint:errcheck // as above
		other, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close() //nolint:errcheck // as above
		k := new(socket.Cork)
		o := New(socket.Direct(c), Config{Cork: k, Limit: 1 << 30})
		defer o.Close()
		f(t, k, o, other)
	})
}

// isDue reports whether the next write is left to Run.
func isDue(o *Outbox) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.next == byRun
}

// hasQueued reports whether a frame waits for the next write.
func hasQueued(o *Outbox) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.queue.Len() > 0
}

// On a real connection whoever releases the cork writes, as far as the other side takes it; the rest goes later and
// in order.
func TestReleaseWrites(t *testing.T) {
	overTCP(t, func(t *testing.T, k *socket.Cork, o *Outbox, other net.Conn) {
		body, id := make([]byte, 100_000), uint64(0)
		send := func(frames int) {
			k.Hold()
			for range frames {
				id++
				if err := o.Force(&wire.Header{Kind: wire.KindReply, ID: id}, body); err != nil {
					t.Fatal(err)
				}
			}
			k.Release()
		}
		frames := wire.NewReader(other, wire.MaxBody)
		read := uint64(0)
		receive := func() {
			f, err := frames.Read()
			if read++; err != nil || f.ID != read {
				t.Fatalf("frame %d is %d, %v", read, f.ID, err)
			}
		}
		send(1) // nobody runs o
		receive()
		for !isDue(o) { // until the other side takes no more
			send(maxFlush / len(body))
		}
		if hasQueued(o) {
			t.Fatal("the last Release has not begun to write")
		}
		send(1)
		var writer sync.WaitGroup
		writer.Go(func() { _ = o.Run() })
		for read < id {
			receive()
		}
		send(1)
		receive()
		o.Close()
		writer.Wait()
	})
}

// What each way of queueing does as the queue fills, here of 10 kB and without
// anybody who writes it.
func TestOutboxBounds(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c, other := net.Pipe()
		defer other.Close()
		defer c.Close()
		o := New(c, Config{Cork: new(socket.Cork), Limit: 10_000})
		h := &wire.Header{Kind: wire.KindReply}
		long := make([]byte, shortBody+1)
		offered := 0
		for o.Offer(h, long, false) == nil {
			offered++
		}
		if offered != 3 || !o.full.Load() { // the third goes past it
			t.Fatalf("%d frames fit", offered)
		}
		forced := offered
		for o.Force(h, long) == nil {
			forced++
		}
		if forced != 10 || o.Force(h, long[:shortBody]) != nil {
			t.Fatalf("%d long frames fit", forced)
		}
		waited := make(chan error, 2)
		for range 2 {
			go func() { waited <- o.Wait(h, nil) }()
		}
		synctest.Wait()
		if len(waited) != 0 {
			t.Fatal("did not wait")
		}
		if batch := o.takeForRun(); batch.Len() < 10*len(long) || o.full.Load() {
			t.Fatalf("took %d bytes", batch.Len())
		}
		if err := errors.Join(<-waited, <-waited); err != nil {
			t.Fatal(err)
		}
		o.Close()
		offer := func(h *wire.Header, body []byte) error { return o.Offer(h, body, true) }
		for _, queue := range []func(*wire.Header, []byte) error{offer, o.Force, o.Wait} {
			if err := queue(h, long); err != ErrClosed {
				t.Fatalf("after close: %v", err)
			}
		}
		if o.awaitDue() {
			t.Fatal("a closed outbox gives frames")
		}
	})
}

// Who lets go of the cork writes what is short, of all connections, and wakes the writer of
// one on which much waits.
func TestFlushLeavesLongOnes(t *testing.T) {
	for _, n := range []int{100, maxFlush / 2, maxFlush + 1} {
		overTCP(t, func(t *testing.T, k *socket.Cork, o *Outbox, _ net.Conn) {
			k.Hold()
			if err := o.Force(&wire.Header{Kind: wire.KindReply}, make([]byte, n)); err != nil {
				t.Fatal(err)
			}
			k.Release()
			queued, due := hasQueued(o), isDue(o)
			if long := n > maxFlush; queued != long || long && !due {
				t.Errorf("%d bytes: queued %v, due %v", n, queued, due)
			}
		})
	}
}

// The body of a chunk may be used again at once, that of an answer is written as it is then.
func TestChunksAreCopied(t *testing.T) {
	c, other := net.Pipe()
	defer other.Close() //nolint:errcheck // nothing is left to lose
	defer c.Close()     //nolint:errcheck // as above
	o := New(c, Config{Cork: new(socket.Cork), Limit: 1 << 20})
	body := bytes.Repeat([]byte{1}, 64<<10)
	if err := errors.Join(o.Wait(&wire.Header{Kind: wire.KindChunk}, body), o.Force(&wire.Header{Kind: wire.KindReply}, bytes.Clone(body))); err != nil {
		t.Fatal(err)
	}
	clear(body)
	ended := make(chan error, 1)
	go func() { ended <- o.Run() }()
	for range 2 {
		f, err := wire.ReadFrame(other, wire.MaxBody)
		if err != nil || bytes.Count(f.Body, []byte{1}) != 64<<10 {
			t.Errorf("frame of kind %d: %d bytes are as they were, %v", f.Kind, bytes.Count(f.Body, []byte{1}), err)
		}
	}
	o.Close()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
