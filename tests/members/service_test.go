package members

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes"
)

// With another N the new slots would be empty, and say "not found".
func TestServiceKeepsItsReplicas(t *testing.T) {
	story(t, 0, node.Config{Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster) {
		c.WantError(c.TryReady(c.TryOpen(memos("leaderless", 99))), "must be 0 to")
		hasOne := func(n *node.Node) bool {
			list, err := n.Admin().Services(t.Context())
			return err == nil && list[1].Replicas == 1
		}
		n := c.Join(memos("leaderless", 1))
		for _, replicas := range []int{1, 3, 0} {
			if n = c.Restart(n, memos("leaderless", replicas)); !hasOne(n) {
				t.Fatalf("N: %d changes the count", replicas)
			}
		}
		joiner := c.Join(memos("leaderless", 3))
		await(t, "the joiner follows the first registration", func() bool { return hasOne(joiner) })
	})
}

func wantCancelled(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, context.Canceled) || !errors.Is(err, &wire.Error{Code: wire.Deadline}) {
		t.Errorf("a cancelled call: %v", err)
	}
}

// Errors name the caller's own mistakes.
func TestCallsSayWhy(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		n, call := c.Node(0), wire.Call{Key: []byte("k")}
		_, err := n.Command(t.Context(), "nots", call)
		c.WantError(err, `service "nots" is not registered on this node, which has kv, memos`)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = n.Command(ctx, "memos", call)
		wantCancelled(t, err)

		m := c.World().NewMachine("namesake")
		namesake, err := node.OpenIn(t.Context(), node.Config{
			Name: n.Name(), Dir: m.Dir(), Addr: m.Addr(7400), Join: []string{n.Info().Addr}, Logger: slog.New(slog.DiscardHandler),
		}, node.Env{Network: m.Start(), Files: m.Start().Files()})
		c.Must(err)
		refusal := namesake.Ready(t.Context())
		c.WantError(refusal)
		_, err = namesake.Command(t.Context(), "kv", call)
		wantCode(t, err, wire.Unavailable, fmt.Sprint(refusal))
		c.Must(namesake.Close())
	}, memos("leaderless", 1))
}

// echo is a leaderless vnode that replies with what it stores.
type echo struct{ testcluster.Register }

func (echo) Blind([]byte) bool { return true }

func (e echo) Command(tx *vnodes.Tx, body []byte) ([]byte, error) {
	if string(body) == "refuse" {
		return nil, errors.New("refused")
	}
	_, err := e.Register.Command(tx, body)
	return body, err
}

func (echo) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, ok := tx.Get(tx.Key())
	if !ok {
		return nil, errors.New("nothing is there")
	}
	return value, nil
}

// The calls of a batch are answered in order, each by itself, and the caller may reuse its buffers.
func TestCallsTogether(t *testing.T) {
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		const count = 300 // more than go in one write
		n, calls := c.Node(0), make([]wire.Call, count)
		for i := range calls {
			calls[i] = wire.Call{Key: key(i), Body: fmt.Append(nil, i)}
		}
		calls[7].Body = []byte("refuse")
		next := 0
		check := func(i int, reply []byte, err error) {
			if i != next%count || (err != nil) != (i == 7) || err == nil && string(reply) != fmt.Sprint(i) {
				t.Errorf("call %d where %d is due: %q, %v", i, next%count, reply, err)
			}
			next++
		}
		n.Commands(t.Context(), "echo", calls, check)
		for _, call := range calls {
			clear(call.Body)
		}
		n.Queries(t.Context(), "echo", calls, check)
		n.Commands(t.Context(), "nots", calls[:3], func(_ int, _ []byte, err error) { next++; c.WantError(err, "not registered") })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		n.Commands(ctx, "echo", calls[:1], func(_ int, _ []byte, err error) { next++; wantCancelled(t, err) })
		if want := 2*count + 3 + 1; next != want {
			t.Errorf("%d of %d calls were answered", next, want)
		}
	}, testcluster.Services(testcluster.Service("echo", 1, echo{})))
}

// formats is a vnode that replies with the versions of two capabilities.
type formats struct{}

func (formats) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	return fmt.Append(nil, tx.Capability("forms.format"), tx.Capability("forms.wire")), nil
}

// A service uses the version that all members support, and a newer one once the last member does.
func TestServiceAsksWhatAllCan(t *testing.T) {
	upTo := func(newest int) testcluster.Option {
		return func(s *testcluster.Spec) {
			s.Capabilities = []metadata.Capability{{Name: "forms.format", Newest: newest, Lasting: true}, {Name: "forms.wire", Newest: newest}}
		}
	}
	story(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		awaitVersion := func(v int) {
			t.Helper()
			for _, n := range c.Nodes() {
				await(t, fmt.Sprint(n.Name(), " and its vnodes use version ", v), func() bool {
					reply, err := n.Command(t.Context(), "forms", wire.Call{Key: []byte("k")})
					return err == nil && string(reply) == fmt.Sprint(v, v) &&
						n.Capability("forms.format") == v && n.Capability("forms.wire") == v && n.Capability("forms.none") == 0
				})
			}
		}
		awaitVersion(2)
		c.Join(upTo(3))
		c.Settle()
		awaitVersion(2)
		c.Restart(c.Node(0), upTo(3))
		awaitVersion(3)
	}, upTo(2), testcluster.Services(testcluster.Service("forms", 1, formats{})))
}
