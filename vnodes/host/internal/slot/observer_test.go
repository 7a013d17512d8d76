package slot_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// diary notes what an observer is told, and whether the store has the written key then.
type diary struct {
	v      *slot.Vnode
	mu     sync.Mutex
	events []string
}

func (d *diary) note(event string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, event)
}

func (d *diary) noteWrites(event string, writes []storage.Write) {
	_, stored, _ := d.v.Store.Latest(writes[0].Key)
	d.note(fmt.Sprintf("%s stored=%t", event, stored))
}

// An observer needs nothing but its registration, and its hooks are called at the moments that they promise.
func TestObserver(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 1, func(p ring.Partition) vnodes.Vnode { return &hosttest.Vnode{P: p} })
		synctest.Wait()
		m := n.Host.Load()
		var durable atomic.Int32
		m.Slots.Register(func(v *slot.Vnode) slot.Observer { // no vnode has started yet
			d := &diary{v: v}
			return slot.Observer{
				State: d,
				Executed: func(c slot.Command) error {
					d.noteWrites("executed", c.Writes())
					return nil
				},
				BeforeAppend: func(w []storage.Write, done func(error)) func(error) {
					d.noteWrites("before", w)
					return func(err error) {
						durable.Add(1)
						done(err)
					}
				},
				AfterAppend: func(w []storage.Write) { d.noteWrites("after", w) },
				GateChanged: func(*slot.Gate) { d.note("gate") },
				Stopped:     func() { d.note("stopped") },
			}
		})
		n.MustPut("a", "1")
		if durable.Load() != 1 {
			t.Error("the put was answered without its observer")
		}
		v := hosttest.VnodeOf(m, hosttest.PartitionOf("a"))
		m.Slots.RefreshGate(v.Service, v.ID.Partition)
		n.Stop()
		want := []string{"executed stored=false", "before stored=false", "after stored=true", "gate", "stopped"}
		if got := slot.StateOf[diary](v).events; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
