package vnodetest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/lonely"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const partitions = ring.MinPartitions

// nodeNumber tells replicas apart: those with different numbers issue different stamps.
type nodeNumber int

func (n nodeNumber) id() ring.NodeID { return ring.NodeID(fmt.Sprintf("%016x", 0xa+int(n))) }

// node is a cluster of one: the vnodes of a service, without network. Its wall
// clock stands still but for tick, so that two nodes with the same number issue the same
// stamps for the same commands, however often they are restarted in between.
type node struct {
	s    *suite
	cfg  host.Config
	info wire.ServiceInfo
	now  atomic.Int64 // milliseconds since 1970
	m    *host.Manager

	needsCodes bool // an error without a code is a failure

	mu     sync.Mutex        // guards actors
	actors map[uint64]uint64 // a number for each copy of a partition, in the order of their first use
}

// open starts a node with its files in dir; with records in memory if dir is empty.
func (s *suite) open(number nodeNumber, dir string) (*node, error) {
	n := &node{s: s, actors: map[uint64]uint64{}}
	n.now.Store(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli())
	world := lonely.New(ring.New(partitions, s.replicas(), number.id()))
	service := s.service
	if s.exact() {
		service.N = 1 // its vnode sees the same as on a leader, and no election is needed
	}
	n.cfg = host.Config{
		ClusterID: "vnodetest", Node: number.id(), Dir: dir, Memory: dir == "", Fresh: true, Services: []vnodes.Service{service},
		Rings: world, Transfers: world, Dialer: world, Up: func(ring.NodeID) bool { return true },
		HoldCalls: true, Capability: func(name string) int { return map[string]int{"deferred": 2, "questions": 1, "task-control": 1}[name] },
		Actor: func(id uint64) uint64 { return uint64(number)<<32 + n.actor(id) }, Logger: s.log, Now: func() time.Time { return time.UnixMilli(n.now.Load()) },
	}
	return n, n.start()
}

// actor is the number of a copy of a partition: the same on every node on which the
// same commands run, so that what they write can be compared.
func (n *node) actor(id uint64) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.actors[id] == 0 {
		n.actors[id] = uint64(len(n.actors)) + 1
	}
	return n.actors[id]
}

func (n *node) start() error {
	m, err := host.Open(n.cfg)
	if err != nil {
		return fmt.Errorf("open the service: %w", err)
	}
	n.m = m
	n.cfg.Fresh = false
	n.info, _ = m.Service(wire.ServiceID(n.s.service.Name))
	return nil
}

func (n *node) close() error { return n.m.Close() }

// restart ends every vnode and starts them anew, from their records.
func (n *node) restart() error {
	if err := n.close(); err != nil {
		return fmt.Errorf("close the service: %w", err)
	}
	return n.start()
}

// tick moves the wall clock past whatever the node has reserved of it.
func (n *node) tick() { n.now.Add(time.Second.Milliseconds()) }

// outcome is how a command or query ended.
type outcome struct {
	code   wire.Code
	body   []byte
	effect []storage.Write // of a command, in the order of its writes
}

func (o *outcome) String() string {
	if o.code == wire.OK {
		return fmt.Sprintf("%q", brief(o.body))
	}
	return fmt.Sprintf("%s: %s", o.code, brief(o.body))
}

// equal compares replies and writes, stamps included.
func (o *outcome) equal(other *outcome) bool {
	return o.code == other.code && bytes.Equal(o.body, other.body) && slices.EqualFunc(o.effect, other.effect, sameWrite)
}

func sameWrite(a, b storage.Write) bool {
	return bytes.Equal(a.Key, b.Key) && sameRecord(&a.Record, &b.Record)
}

func sameRecord(a, b *vnodes.Record) bool {
	return a.Stamp == b.Stamp && a.Flags == b.Flags && bytes.Equal(a.Value, b.Value)
}

// do sends a request to the vnode of its key and waits for the answer.
func (n *node) do(op wire.Op, c wire.Call) outcome {
	c.Key = bytes.Clone(c.Key)
	c.Body = bytes.Clone(c.Body)
	defer clobber(c.Body) // it is valid only during the call, so a vnode that has kept it will show
	return n.dispatch(&c, &wire.Request{Op: op, Call: c})
}

// take merges one effect.
func (n *node) take(c *wire.Call, effect []storage.Write) outcome {
	return n.dispatch(c, &wire.Request{Op: wire.OpEffect, Effect: storage.AppendWrites(nil, effect)})
}

// dispatch sends r to the partition of c.
func (n *node) dispatch(c *wire.Call, r *wire.Request) (o outcome) {
	done := make(chan struct{})
	r.Service = wire.ServiceID(n.s.service.Name)
	r.Partition = uint16(partitionOf(c))
	r.Gen = 1
	r.Epoch = 1
	r.Spreader = wire.SpreadFunc(func(effect, _ []byte) {
		var err error
		if o.effect, err = storage.ParseWrites(effect); err != nil {
			panic(err) // the toolkit's own encoding
		}
	})
	r.Replier = wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) {
		o.code = code
		o.body = bytes.Clone(body)
		close(done)
	})
	n.m.Dispatch(r)
	<-done
	return o
}

// clobber overwrites b.
func clobber(b []byte) {
	for i := range b {
		b[i] = '?'
	}
}

// run runs command i of the inputs: at a time and under an id of its own.
func (n *node) run(i int, c wire.Call) (outcome, error) {
	if due, deferred := n.s.due[i]; deferred {
		n.now.Store(max(n.now.Load(), due.UnixMilli()+1))
	}
	c.ID = uint64(i) + 1
	o := n.do(wire.OpCommand, c)
	return o, n.acceptable(title("command", i, &c), &o)
}

// runAll runs the commands that are wanted. The clock moves for the others too.
func (n *node) runAll(commands []wire.Call, wanted func(i int) bool) ([]outcome, error) {
	outcomes := make([]outcome, len(commands))
	for i, c := range commands {
		n.tick()
		if !wanted(i) {
			continue
		}
		var err error
		if outcomes[i], err = n.run(i, c); err != nil {
			return nil, err
		}
	}
	return outcomes, nil
}

// ask asks query i of the inputs.
func (n *node) ask(i int, c wire.Call) (outcome, error) {
	o := n.do(wire.OpRead, c)
	return o, n.acceptable(title("query", i, &c), &o)
}

// askAll asks every query of the inputs.
func (n *node) askAll() (replies []outcome, err error) {
	for i, q := range n.s.in.Queries {
		o, err := n.ask(i, q)
		if err != nil {
			return nil, err
		}
		replies = append(replies, o)
	}
	return replies, nil
}

// cover runs a coverage query on every partition and returns the items, copied, by partition.
func (n *node) cover(i int, body []byte) ([partitions][]vnodes.Item, error) {
	var items [partitions][]vnodes.Item
	for p := range items {
		err := n.coverPartition(p, body, func(it *vnodes.Item) error {
			items[p] = append(items[p], cloneItem(it))
			return nil
		})
		if err != nil {
			return items, fmt.Errorf("coverage query %d (%q) in partition %d: %w", i, brief(body), p, err)
		}
	}
	return items, nil
}

func (n *node) coverPartition(p int, body []byte, emit func(*vnodes.Item) error) error {
	call := wire.CoverCall{Service: wire.ServiceID(n.s.service.Name), Partition: uint16(p), Gen: 1, Epoch: 1, Body: bytes.Clone(body)}
	return n.m.Cover(context.Background(), &call, emit)
}

func cloneItem(it *vnodes.Item) vnodes.Item {
	c := *it
	c.Key = bytes.Clone(it.Key)
	c.Value = bytes.Clone(it.Value)
	return c
}

func (n *node) accepts(c wire.Code) bool {
	return c != wire.Internal && (c != wire.ServiceError || !n.needsCodes)
}

// acceptable refuses a panic, a write where none is allowed and, with needsCodes, an error without a code.
func (n *node) acceptable(what string, o *outcome) error {
	switch {
	case n.accepts(o.code):
		return nil
	case o.code == wire.Internal:
		return fmt.Errorf("%s: internal error %q", what, o.body)
	}
	return fmt.Errorf("%s: the error %q has no code; answer a malformed request with a *wire.Error, such as bad_request", what, o.body)
}

func partitionOf(c *wire.Call) ring.Partition {
	return ring.Locate(ring.HashKey(c.Bucket, c.Key), partitions)
}
