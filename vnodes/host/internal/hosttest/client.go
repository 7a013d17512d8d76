package hosttest

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Service keeps one record under each key.
func Service(name string, n int) vnodes.Service {
	return vnodes.Service{Name: name, N: n, New: func(p ring.Partition) vnodes.Vnode { return &Vnode{P: p} }}
}

// Vnode's commands are "put VALUE", "del", and some that misbehave; its query
// answers the record's stamp and value. Its records may be counted by its fields, so
// that a renewed one is told from the one before.
type Vnode struct {
	P   ring.Partition
	ran int
}

func (v *Vnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	v.ran++
	op, value, _ := strings.Cut(string(cmd), " ")
	switch op {
	case "put":
		tx.Put(tx.Key(), []byte(value))
	case "del":
		tx.Delete(tx.Key())
	case "ran":
		return strconv.AppendInt(nil, int64(v.ran), 10), nil
	case "panic":
		tx.Put(tx.Key(), []byte("half done"))
		panic("as told")
	case "fail":
		tx.Put(tx.Key(), []byte("undone"))
		return nil, wire.Errorf(wire.Refused, "as told")
	case "append": // reads
		have, _ := tx.Get(tx.Key())
		tx.Put(tx.Key(), append(have, value...))
	default:
		return nil, wire.Errorf(wire.BadRequest, "what is %q", op)
	}
	return nil, nil
}

func (v *Vnode) Blind(cmd []byte) bool { return !strings.HasPrefix(string(cmd), "append") }

func (v *Vnode) Query(tx *vnodes.Tx, q []byte) ([]byte, error) {
	if string(q) == "panic" {
		panic("as told")
	}
	r, ok := tx.Record(tx.Key())
	if !ok {
		return nil, nil
	}
	return append(binary.BigEndian.AppendUint64(nil, r.Stamp.Time), r.Value...), nil
}

func (v *Vnode) Cover(tx *vnodes.Tx, _ []byte, emit func(vnodes.Item) error) error {
	var err error
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		err = emit(vnodes.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted(), Value: r.Value})
		return err == nil
	})
	return err
}

// Answer is how a request ended.
type Answer struct {
	Code   wire.Code
	Epoch  uint64
	Body   []byte
	Effect []byte
}

func (a Answer) String() string { return fmt.Sprintf("%v %q", a.Code, a.Body) }

// PartitionOf is where a key of the tests lives.
func PartitionOf(key string) ring.Partition {
	h := fnv.New32a()
	_, _ = h.Write([]byte(key))
	return ring.Partition(h.Sum32() % Q)
}

// KeyIn is the i-th key in partition p.
func KeyIn(p ring.Partition, i int) string {
	for j := 0; ; j++ {
		if key := fmt.Sprintf("k%d-%d", i, j); PartitionOf(key) == p {
			return key
		}
	}
}

// Send dispatches r and returns where its answer will be. A node that is down or
// dies before the answer never answers.
func (n *Node) Send(r *wire.Request) (<-chan Answer, bool) {
	m := n.Host.Load()
	v := n.View.Load()
	done := make(chan Answer, 1)
	if m == nil {
		return nil, false
	}
	var effect []byte
	r.Spreader = wire.SpreadFunc(func(e, _ []byte) { effect = e })
	r.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
		if !v.isDead() {
			done <- Answer{code, epoch, body, effect}
		}
	})
	m.Dispatch(r)
	return done, true
}

// Ask is send, and waits for the answer; its code is Maybe if none comes.
func (n *Node) Ask(r *wire.Request) Answer {
	done, ok := n.Send(r)
	if !ok {
		return Answer{Code: wire.Unavailable}
	}
	select {
	case a := <-done:
		return a
	case <-n.View.Load().Gone:
		return Answer{Code: wire.Maybe}
	case <-time.After(10 * time.Second):
		return Answer{Code: wire.Maybe, Body: []byte("no answer for 10 s")}
	}
}

// Request is one for key, planned with ring r.
func Request(op wire.Op, r *ring.Ring, service, key, body string) *wire.Request {
	p := PartitionOf(key)
	return &wire.Request{
		Op: op, Service: wire.ServiceID(service), Partition: uint16(p), Gen: uint64(r.Gen(p)), Epoch: uint64(r.Epoch),
		Call: wire.Call{Key: []byte(key), Body: []byte(body), ID: rand.Uint64()},
	}
}

// Put and get ask the node directly, with the newest ring.
func (n *Node) Put(key, value string) Answer {
	return n.Ask(Request(wire.OpCommand, n.World.Ring(), "kv", key, "put "+value))
}

func (n *Node) Get(key string) Answer {
	a := n.Ask(Request(wire.OpRead, n.World.Ring(), "kv", key, ""))
	if a.Code == wire.OK && len(a.Body) >= 8 {
		a.Body = a.Body[8:]
	}
	return a
}

func (n *Node) MustPut(key, value string) {
	n.World.T.Helper()
	if a := n.Put(key, value); a.Code != wire.OK {
		n.World.T.Fatalf("put %s at node %s: %v", key, n.ID, a)
	}
}

func (n *Node) MustGet(key, want string) {
	n.World.T.Helper()
	if a := n.Get(key); a.Code != wire.OK || string(a.Body) != want {
		n.World.T.Fatalf("get %s at node %s: %v, want %q", key, n.ID, a, want)
	}
}

// MustRefuse checks that the node answers no request of any kind for key.
func (n *Node) MustRefuse(key string, want wire.Code) {
	n.World.T.Helper()
	if a := n.Get(key); a.Code != want {
		n.World.T.Fatalf("get %s at node %s: %v, want %v", key, n.ID, a, want)
	}
	if a := n.Put(key, "wrong"); a.Code != want {
		n.World.T.Fatalf("put %s at node %s: %v, want %v", key, n.ID, a, want)
	}
}

// Phase returns the phase of the node's gate for p; gone if it has no such vnode open.
func (n *Node) Phase(p ring.Partition) admission.Phase {
	m := n.Host.Load()
	if m == nil {
		return admission.Gone
	}
	v := VnodeOf(m, p)
	if v == nil {
		return admission.Gone
	}
	return v.Gate().Phase
}

// Fill writes n records into partition p of the node.
func (n *Node) Fill(p ring.Partition, count int) {
	n.World.T.Helper()
	var wg sync.WaitGroup
	bad := make(chan Answer, count)
	for i := range count {
		wg.Go(func() {
			if a := n.Put(KeyIn(p, i), fmt.Sprint("value", i)); a.Code != wire.OK {
				bad <- a
			}
		})
	}
	wg.Wait()
	if len(bad) > 0 {
		n.World.T.Fatalf("%d of %d puts at node %s came to nothing: %v", len(bad), count, n.ID, <-bad)
	}
}

func (n *Node) Filled(p ring.Partition, count int) {
	n.World.T.Helper()
	for i := range count {
		n.MustGet(KeyIn(p, i), fmt.Sprint("value", i))
	}
}

func Move(p ring.Partition, slot, from, to int) ring.Step {
	return ring.Step{Kind: ring.StepMove, Partition: p, Slot: slot, From: NodeID(from), To: NodeID(to)}
}

func Swap(p ring.Partition, slot, other, from, to int) ring.Step {
	return ring.Step{Kind: ring.StepSwap, Partition: p, Slot: slot, Other: other, From: NodeID(from), To: NodeID(to)}
}

func Add(p ring.Partition, slot, to int) ring.Step {
	return ring.Step{Kind: ring.StepAdd, Partition: p, Slot: slot, To: NodeID(to)}
}

func Drop(p ring.Partition, slot, from int) ring.Step {
	return ring.Step{Kind: ring.StepDrop, Partition: p, Slot: slot, From: NodeID(from)}
}

func KeysIn(p ring.Partition, count int) []string {
	keys := make([]string, count)
	for i := range keys {
		keys[i] = KeyIn(p, i)
	}
	return keys
}

// VnodeOf returns the vnode of service kv for p, nil unless it is open.
func VnodeOf(m *Host, p ring.Partition) *slot.Vnode {
	return m.Slots.Get(m.Env.Services[wire.ServiceID("kv")], p)
}

// Hint has the node keep a write for another node's slot.
func (n *Node) Hint(key, value string, owner int) Answer {
	r := Request(wire.OpEffect, n.World.Ring(), "kv", key, "")
	at, err := n.Host.Load().Env.Clock.Now()
	if err != nil {
		n.World.T.Fatal(err)
	}
	stamp := vnodes.Stamp{Time: at, Node: 77, ID: r.Call.ID}
	r.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte(key), Record: vnodes.Record{Stamp: stamp, Value: []byte(value)}}})
	r.Flags = wire.FlagFallback
	r.For = string(NodeID(owner))
	return n.Ask(r)
}

// MustHint has a fallback take a write that is later than all that came before it
// elsewhere: within a millisecond the stamps of nodes that do not talk to each
// other would be in no order.
func (n *Node) MustHint(key, value string, owner int) {
	n.World.T.Helper()
	for _, other := range n.World.Nodes {
		if m := other.Host.Load(); m != nil {
			n.Host.Load().Env.Clock.ObserveTrusted(m.Env.Clock.Latest())
		}
	}
	if a := n.Hint(key, value, owner); a.Code != wire.OK {
		n.World.T.Fatalf("hint for node %d at node %s: %v", owner, n.ID, a)
	}
}

func (n *Node) Command(key, cmd string) Answer {
	return n.Ask(Request(wire.OpCommand, n.World.Ring(), "kv", key, cmd))
}

// Effect sends one record to the replica.
func (n *Node) Effect(key string, r vnodes.Record, flags wire.Flags) Answer {
	req := Request(wire.OpEffect, n.World.Ring(), "kv", key, "")
	req.Effect = storage.AppendWrites(nil, []storage.Write{{Key: []byte(key), Record: r}})
	req.Flags = flags
	return n.Ask(req)
}

// Plain has nothing but Command.
type Plain struct{}

func (Plain) Command(*vnodes.Tx, []byte) ([]byte, error) { return nil, nil }

func Write(key, value string, time uint64) storage.Write {
	return storage.Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: time}, Value: []byte(value)}}
}

func AppendWait(st storage.Store, writes []storage.Write) error {
	done := make(chan error, 1)
	st.Append(writes, func(err error) { done <- err })
	return <-done
}

func NewMemoryStore(t testing.TB) storage.Store {
	t.Helper()
	st, err := storage.MemoryStorage().Create(storage.Identity{}, "kv/p0001.bolt")
	if err != nil {
		t.Fatal(err)
	}
	return st
}
