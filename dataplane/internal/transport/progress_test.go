package transport

import (
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
)

// narrowPair is pair over a link that takes 100 kB a second, to a peer that gives short answers.
func (w *testNet) narrowPair() *Peers {
	_, p, _ := w.pair(handlerFunc(func(r *Request) { r.Reply(wire.OK, 0, nil) }))
	w.world.SetLink(w.machine("a"), w.machine("b"), sim.Link{Bandwidth: 100e3})
	return p
}

func TestLateRequestFailsAlone(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		p := w.narrowPair()
		long := askOf(p, wire.OpCommand, make([]byte, 1e6), time.Minute)
		late := askOf(p, wire.OpCommand, nil, time.Second)
		entries := askOf(p, wire.OpConsensus, nil, time.Second) // its time counts from its arrival
		if err := <-late; !hasCode(err, wire.Deadline) {
			t.Errorf("the late request: %v", err)
		}
		wantOK(t, <-long)
		wantOK(t, <-entries)
		time.Sleep(10 * time.Millisecond)
		if w.dials.Load() != 1 || p.trips.To("b") > handshake {
			t.Errorf("%d dials, and a round trip of %v", w.dials.Load(), p.trips.To("b"))
		}
	})
}

func TestUnansweredEntriesTimeOut(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		_, p, _ := w.pair(newHolder())
		began := time.Now()
		err := <-askOf(p, wire.OpConsensus, nil, time.Second)
		if took := time.Since(began); !hasCode(err, wire.Deadline) || took > time.Second+2*pingAfter {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestPeerDiesDuringALongRequest(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		end := askOf(w.narrowPair(), wire.OpConsensus, make([]byte, 1e6), time.Minute)
		time.Sleep(5 * time.Second)
		w.machine("b").Pause()
		began := time.Now()
		err := <-end
		if took := time.Since(began); !hasCode(err, wire.Maybe) || took == 0 || took > settled {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

func TestEffectsThatWouldBeLateAreRefused(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		p := w.narrowPair()
		for range 600 { // three times what the link takes
			askOf(p, wire.OpEffect, make([]byte, 30e3), 5*time.Second)
			time.Sleep(100 * time.Millisecond)
		}
		wantOK(t, <-askOf(p, wire.OpCommand, nil, 7*time.Second))
		if w.dials.Load() != 1 {
			t.Errorf("%d dials", w.dials.Load())
		}
	})
}

func TestFailedStreamLeavesItsPeerUp(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		b, p, live := w.pair(echo)
		changed := live.Changed()
		wantOK(t, b.l.Close())
		if _, err := p.Stream(t.Context(), "b"); err == nil {
			t.Fatal("it was opened")
		}
		select {
		case <-changed:
			t.Error("a peer that answers was taken for down")
		default:
		}
	})
}

// frameCounter reads one frame within a second, and tells its length.
type frameCounter chan int

func (c frameCounter) ServeStream(_ context.Context, s *Stream) {
	_ = s.SetDeadline(time.Now().Add(time.Second))
	f, _ := s.ReadFrame()
	c <- len(f.Body)
}

func TestStreamDeadlineFollowsProgress(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		read := make(frameCounter, 1)
		w.serve(ServerConfig{Streams: read})
		w.world.SetLink(w.machine("a"), w.machine("b"), sim.Link{Bandwidth: 1e6})
		s, err := w.peers(PeersConfig{}).Stream(t.Context(), "b")
		wantOK(t, err)
		wantOK(t, s.SetDeadline(time.Now().Add(time.Second)))
		wantOK(t, s.WriteFrame(&wire.Header{Kind: wire.KindChunk}, make([]byte, 8<<20)))
		if n := <-read; n != 8<<20 {
			t.Errorf("%d bytes have arrived", n)
		}
	})
}
