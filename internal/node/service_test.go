package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// note is a vnode that keeps the newest body under each key.
type note struct{}

func (note) Command(tx *vnodes.Tx, body []byte) ([]byte, error) {
	tx.Put(tx.Key(), body)
	return nil, nil
}

func (note) Blind([]byte) bool { return true }

func notes(n int) []vnodes.Service {
	return []vnodes.Service{{Name: "notes", N: n, New: func(ring.Partition) vnodes.Vnode { return note{} }}}
}

// TestServiceKeepsItsReplicas: with another N the new slots would be empty, and say "not found".
func TestServiceKeepsItsReplicas(t *testing.T) {
	cfg := Config{Name: "n1", Dir: t.TempDir(), Partitions: 8, Buckets: "quorum", Services: notes(99)}
	if _, err := openTestNode(t, cfg); err == nil || !strings.Contains(err.Error(), "must be 0 to") {
		t.Fatalf("N: 99: %v", err)
	}
	hasOne := func(n *Node) error {
		if list, err := n.view.Services(t.Context()); err != nil || list[1].Replicas != 1 {
			return errors.Join(err, fmt.Errorf("services %+v", list))
		}
		return nil
	}
	for _, n := range []int{1, 3, 0} {
		cfg.Services = notes(n)
		node := testNode(t, cfg)
		if err := errors.Join(hasOne(node), node.Close()); err != nil {
			t.Fatalf("N: %d: %v", n, err)
		}
	}
	joiner := testNode(t, Config{Name: "n2", Partitions: 8, Services: notes(3), Join: []string{testNode(t, cfg).Info().Addr}})
	eventually(t, "the joiner follows the first registration", func() error { return hasOne(joiner) })
}

// TestCallsSayWhy: errors name the caller's own mistakes.
func TestCallsSayWhy(t *testing.T) {
	n := testNode(t, Config{Name: "n1", Partitions: 8, Services: notes(1)})
	if _, err := n.Command(t.Context(), "nots", wire.Call{Key: []byte("k")}); err == nil || !strings.Contains(err.Error(), `service "nots" is not registered on this node, which has kv, notes`) {
		t.Errorf("a service that is not there: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.Command(ctx, "notes", wire.Call{Key: []byte("k")}); !errors.Is(err, context.Canceled) || !errors.Is(err, &wire.Error{Code: wire.Deadline}) {
		t.Errorf("cancelled before: %v", err)
	}
	taken, err := Open(t.Context(), Config{Name: "n1", Dir: t.TempDir(), Addr: "127.0.0.1:0", Join: []string{n.Info().Addr}, OneMachine: true, Logger: testLogger()})
	if err != nil {
		t.Fatal(err)
	}
	refusal := taken.Ready(t.Context())
	if refusal == nil {
		t.Fatal("two nodes have one name")
	}
	if _, err := taken.Command(t.Context(), "kv", wire.Call{Key: []byte("k")}); !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || !strings.Contains(err.Error(), refusal.Error()) {
		t.Errorf("after its join was refused: %v, not %v", err, refusal)
	}
	if err := taken.Close(); err != nil {
		t.Error(err)
	}
}

// TestCallsTogether: several calls are answered in their order, each by itself, and leave the
// caller's memory to him.
func TestCallsTogether(t *testing.T) {
	n := testNode(t, Config{Name: "n1", Partitions: 8, Services: []vnodes.Service{{Name: "notes", N: 1, New: func(ring.Partition) vnodes.Vnode { return echo{} }}}})
	const count = 300 // more than go in one write
	key, body := make([]byte, 8*count), make([]byte, 8*count)
	var calls []wire.Call
	for i := range count {
		k, b := key[8*i:8*i+8], body[8*i:8*i+8]
		copy(k, fmt.Sprintf("k%07d", i))
		copy(b, fmt.Sprintf("b%07d", i))
		calls = append(calls, wire.Call{Key: k, Body: b})
	}
	calls[7].Body = []byte("refuse")
	next := 0
	check := func(i int, reply []byte, err error) {
		t.Helper()
		want := fmt.Sprintf("b%07d", i)
		switch {
		case i != next:
			t.Errorf("call %d is told of where %d is due", i, next)
		case i == 7 && err == nil, i != 7 && (err != nil || string(reply) != want):
			t.Errorf("call %d: %q, %v, want %q", i, reply, err, want)
		}
		next++
	}
	n.Commands(t.Context(), "notes", calls, check)
	clear(body)
	next = 0
	n.Queries(t.Context(), "notes", calls, check)
	clear(key)
	next = 0
	n.Commands(t.Context(), "nots", calls[:3], func(i int, _ []byte, err error) {
		if next++; err == nil || !strings.Contains(err.Error(), "not registered") {
			t.Errorf("a service that is not there: %v", err)
		}
	})
	if next != 3 {
		t.Errorf("%d of 3 calls were told of", next)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	n.Commands(ctx, "notes", calls[:1], func(_ int, _ []byte, err error) {
		if !errors.Is(err, context.Canceled) || !errors.Is(err, &wire.Error{Code: wire.Deadline}) {
			t.Errorf("cancelled before: %v", err)
		}
	})
}

// echo is a note that answers with what is there.
type echo struct{ note }

func (e echo) Command(tx *vnodes.Tx, body []byte) ([]byte, error) {
	if string(body) == "refuse" {
		return nil, errors.New("refused")
	}
	_, err := e.note.Command(tx, body)
	return body, err
}

func (echo) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, ok := tx.Get(tx.Key())
	if !ok {
		return nil, errors.New("nothing is there")
	}
	return value, nil
}
