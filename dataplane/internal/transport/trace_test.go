package transport

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

var testTrace = &wire.Trace{ID: [16]byte{1}, Span: [8]byte{2}, Flags: 1}

// A peer that says nothing of traces, being of an older version, gets none: its frames have the
// form that it knows.
func TestOlderPeerGetsNoTraces(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		l, p := w.listen("b"), w.peers(PeersConfig{})
		done := make(chan error, 1)
		p.Send("b", wire.Header{Op: wire.OpEffect, Trace: testTrace}, []byte("body"), time.Now().Add(time.Second), func(_ wire.Frame, err error) { done <- err })
		c := greet(t, l)
		for {
			f, err := wire.ReadFrame(c, wire.MaxBody)
			if err != nil || f.Trace != nil || f.Op == wire.OpEffect && string(f.Body) != "body" {
				t.Fatalf("%+v, %v", f, err)
			}
			answer := wire.Header{Kind: wire.KindReply, Op: f.Op, ID: f.ID}
			if _, err := c.Write(wire.AppendFrame(nil, &answer, nil)); err != nil {
				t.Fatal(err)
			}
			if f.Op == wire.OpEffect {
				break
			}
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// One of this version gets them, and answers without.
func TestPeersTrace(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		got := make(chan wire.Header, 1)
		w.serve(ServerConfig{Requests: handlerFunc(func(r *Request) {
			got <- r.Header
			r.Reply(wire.OK, 1, []byte("reply"))
		})})
		p := w.peers(PeersConfig{})
		f, err := p.Call(soon(t), "b", wire.Header{Op: wire.OpRead, Trace: testTrace}, []byte("body"))
		if h := <-got; err != nil || h.Trace == nil || *h.Trace != *testTrace || f.Trace != nil || string(f.Body) != "reply" {
			t.Fatalf("%+v came, %+v went back, %v", h, f, err)
		}
	})
}
