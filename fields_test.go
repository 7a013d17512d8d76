package ringcore_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// census is a vnode that caches the number of its records in a field. A command stores its body, if
// any, as a new key. Commands and queries return the number.
type census struct {
	lives *lives

	mu     sync.Mutex
	loaded bool
	count  int
	ctx    context.Context
}

// lives checks the hooks of a service's vnodes.
type lives struct {
	t    *testing.T
	open sync.Map // of *census
}

func (l *lives) service(n int) ringcore.Service {
	return ringcore.Service{Name: "census", N: n, New: func(ringcore.Partition) ringcore.Vnode { return &census{lives: l} }}
}

func (c *census) Opened(ctx context.Context) error {
	c.ctx = ctx
	c.lives.open.Store(c, true)
	return nil
}

func (c *census) Close() error {
	if _, ok := c.lives.open.LoadAndDelete(c); !ok || c.ctx.Err() == nil {
		c.lives.t.Errorf("Close: open %v, context %v", ok, c.ctx.Err())
	}
	return nil
}

func (c *census) Query(tx *ringcore.Tx, _ []byte) ([]byte, error) { return c.Command(tx, nil) }

func (c *census) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.loaded {
		tx.Ascend(nil, func([]byte, ringcore.Record) bool { c.count++; return true })
		c.loaded = true
	}
	if len(cmd) > 0 {
		tx.Put(cmd, nil)
		c.count++
	}
	return []byte(strconv.Itoa(c.count)), nil
}

// ask sends body through Node.Command or Node.Query, and checks the count.
func (l *lives) ask(by func(context.Context, string, ringcore.Call) ([]byte, error), body string, want int) {
	l.t.Helper()
	got, err := by(context.Background(), "census", ringcore.Call{Key: []byte("k"), Body: []byte(body)})
	if err != nil || string(got) != strconv.Itoa(want) {
		l.t.Errorf("the vnode counts %s records (%v), want %d", got, err, want)
	}
}

func TestFieldsFollowRestoresAndLeaders(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	l := &lives{t: t}
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{l.service(0)}}, func(t *testing.T, c *testcluster.Cluster) {
		from := newRing(c, 8, 3)
		for i := range 10 {
			l.ask(from.Command, strconv.Itoa(i), i+1)
		}
		n := c.Node(0)
		l.ask(n.Command, "", 0)
		if _, err := copyService(t.Context(), from, n, "census", 8); err != nil {
			t.Fatal(err)
		}
		l.ask(n.Query, "", 10)
		l.ask(n.Command, "", 10)
		for i := range 6 {
			for _, on := range []bool{true, false} {
				if err := c.Node(i%3).Admin().Drain(t.Context(), on); err != nil {
					t.Fatal(err)
				}
				if on {
					l.ask(n.Command, strconv.Itoa(10+i), 11+i)
				}
			}
		}
	})
	l.open.Range(func(any, any) bool { t.Error("a vnode was opened and not closed"); return false })
}
