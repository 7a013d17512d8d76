package slot_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// promptVnode says that its commands are prompt, but for "wait". "where" writes something,
// as what never writes has no time reserved for it, and replies with the stack that it runs on.
type promptVnode struct{ blocker }

func (v *promptVnode) Prompt(cmd []byte) bool { return string(cmd) != "wait" }

func (v *promptVnode) Blind([]byte) bool { return true }

func (v *promptVnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(cmd) == "where" {
		tx.Put(tx.Key(), []byte("1"))
		stack := make([]byte, 16<<10)
		return stack[:runtime.Stack(stack, false)], nil
	}
	return v.blocker.Command(tx, cmd)
}

// here reports whether an answer came from the goroutine that sent the request.
func here(a hosttest.Answer) bool { return strings.Contains(string(a.Body), "Dispatch") }

// A prompt command runs on the goroutine that brings it; not before the slot has a file,
// not while another one runs or waits, and not if it is long.
func TestPromptCommands(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode {
			return &promptVnode{blocker: blocker{release: release, begun: make(chan struct{}, 1)}}
		})
		if got := n.Command("a", "where"); got.Code != wire.OK || here(got) {
			t.Errorf("before there is a file: %v", got)
		}
		w.Until("a prompt command runs at once", func() bool { return here(n.Command("a", "where")) })
		v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))

		busy, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "wait"))
		w.Until("the worker is busy", func() bool { return v.Queued() == 1 })
		second, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "where"))
		select {
		case got := <-second:
			t.Fatalf("it passed one that runs: %v", got)
		default:
		}
		close(release)
		if got := <-busy; got.Code != wire.OK {
			t.Fatal(got)
		}
		if got := <-second; got.Code != wire.OK || here(got) {
			t.Errorf("it did not run behind the other: %v", got)
		}
		long := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "where")
		long.Call.Body = make([]byte, slot.PromptSize+1)
		if v.Promptly(long) {
			t.Error("a long command is prompt")
		}
	})
}

// What a stopped vnode would have run at once is refused, and a sealed one holds it.
func TestPromptCommandsHeedTheGate(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return &promptVnode{} })
		n.MustPut("a", "1")
		w.Until("a prompt command runs at once", func() bool { return here(n.Command("a", "where")) })
		n.SealSlot(hosttest.PartitionOf("a"), admission.Serving, admission.Sealed)
		held, _ := n.Send(hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "put 2"))
		select {
		case got := <-held:
			t.Fatalf("a sealed vnode ran it: %v", got)
		default:
		}
		n.SealSlot(hosttest.PartitionOf("a"), admission.Sealed, admission.Serving)
		if got := <-held; got.Code != wire.OK {
			t.Fatal(got)
		}
		n.MustGet("a", "2")
		v := hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))
		v.Stop()
		if got := n.Command("a", "put 3"); got.Code == wire.OK {
			t.Errorf("a stopped vnode ran it: %v", got)
		}
	})
}

// BenchmarkVnode is what a vnode does for a put: as its coordinator, with the effect
// encoded for others, and as a replica that gets such an effect; 64 puts to a sync.
func BenchmarkVnode(b *testing.B) {
	w := hosttest.NewWorld(b, 1, 1, func(n *hosttest.Node) {
		n.Tune = func(c *env.Config) { c.Dir, c.Files = testenv.TempDir(b), nil } // the real disk
		n.Services = []vnodes.Service{{Name: "kv", New: func(ring.Partition) vnodes.Vnode { return &promptVnode{} }}}
	})
	n := w.Node(1)
	m := n.Host.Load()
	const keys = 256
	value := "put " + strings.Repeat("v", 100)
	for i := range keys {
		n.MustPut(fmt.Sprint("key", i), "1")
	}
	effects := make([][]byte, keys)
	for i := range effects {
		stamp := vnodes.Stamp{Time: clock.Time(m.Env.Now()), Node: 7, ID: uint64(i)}
		effects[i] = storage.AppendWrites(nil, []storage.Write{{Key: []byte(fmt.Sprint("key", i)), Record: vnodes.Record{Stamp: stamp, Value: []byte(value)}}})
	}
	for _, op := range []wire.Op{wire.OpCommand, wire.OpEffect} {
		name := map[wire.Op]string{wire.OpCommand: "command", wire.OpEffect: "effect"}[op]
		b.Run(name, func(b *testing.B) {
			requests := make([]wire.Request, 64)
			done := make(chan wire.Code, len(requests))
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				r := &requests[i%len(requests)]
				*r = *hosttest.Request(op, w.Ring(), "kv", fmt.Sprint("key", i%keys), value)
				r.Spreader = wire.SpreadFunc(func([]byte, []byte) {})
				if op == wire.OpEffect {
					r.Effect = effects[i%keys]
				}
				r.Replier = wire.ReplyFunc(func(code wire.Code, _ uint64, _ []byte) { done <- code })
				m.Dispatch(r)
				if i%len(requests) == len(requests)-1 {
					for range requests {
						if code := <-done; code != wire.OK {
							b.Fatal(code)
						}
					}
				}
			}
		})
	}
}
