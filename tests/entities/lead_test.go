package entities

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/typed"
)

var (
	enrol = typed.Command[string, int]{Service: service, Name: "enrol"}
	size  = typed.Query[none, int]{Service: service, Name: "size"}
)

// terms watches the calls of Lead for the partition of the key "k", in all nodes.
type terms struct {
	open, begun atomic.Int32
	broken      atomic.Bool
	slow        atomic.Bool
}

// roll counts the records of its partition in a field. Enrolling "refused" is undone.
type roll struct {
	typed.Methods
	terms *terms
	count atomic.Int64
}

func (w *terms) vnode() ringcore.Vnode {
	r := &roll{terms: w}
	r.Methods = typed.Methods{
		enrol.By(func(tx *ringcore.Tx, name string) (int, error) {
			tx.Put([]byte(name), nil)
			if n := r.count.Add(1); name != "refused" {
				return int(n), nil
			}
			return 0, errors.New("not this one")
		}),
		size.By(func(*ringcore.Tx, none) (int, error) { return int(r.count.Load()), nil }),
	}
	return r
}

func (r *roll) Lead(ctx context.Context, tx *ringcore.Tx) error {
	if tx.Partition() != ring.Locate(ring.HashKey("", []byte("k")), config(1, nil).Partitions) {
		return nil // a starting node tries its Lead
	}
	r.terms.begun.Add(1)
	r.terms.open.Add(1)
	context.AfterFunc(ctx, func() { r.terms.open.Add(-1) })
	if r.terms.slow.Load() {
		time.Sleep(3 * time.Second)
	}
	tx.Ascend(nil, func([]byte, ringcore.Record) bool { r.count.Add(1); return true })
	if r.terms.broken.Load() {
		return errors.New("no index today")
	}
	return nil
}

func (w *terms) awaitOpen(t *testing.T, want int32) {
	t.Helper()
	testcluster.Eventually(t, "the contexts of former leaders have ended", func() error {
		if got := w.open.Load(); got != want {
			return fmt.Errorf("%d are open, want %d", got, want)
		}
		return nil
	})
}

// awaitFirstLeads waits until no node tries its Lead any more, which would have leaders elected without the test's calls.
func awaitFirstLeads(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, n := range c.Nodes() {
		testcluster.Eventually(t, n.Name()+" is ready", func() error {
			if ready, checks := n.Admin().Ready(); !ready {
				return fmt.Errorf("%+v", checks)
			}
			return nil
		})
	}
}

func TestLeadRebuildsFields(t *testing.T) {
	testenv.SlowUnderRace(t)
	var w terms
	eachLayout(t, w.vnode, func(t *testing.T, c *testcluster.Cluster, replicas int) {
		enrolled := 0
		check := func(after string) {
			t.Helper()
			if got := do(t, c, size, "k", none{}); got != enrolled {
				t.Fatalf("after %s a query counts %d, want %d", after, got, enrolled)
			}
			enrolled++
			if got := do(t, c, enrol, "k", after); got != enrolled {
				t.Fatalf("after %s a command counts %d, want %d", after, got, enrolled)
			}
			w.awaitOpen(t, 1)
		}
		awaitFirstLeads(t, c)
		check("the start")
		begun := w.begun.Load()
		if check("nothing"); w.begun.Load() != begun {
			t.Error("Lead was called again without a cause")
		}

		w.broken.Store(true)
		_, err := enrol.Do(t.Context(), c.Node(0), "k", "refused")
		c.WantError(err, "not this one")
		_, err = enrol.Do(t.Context(), c.Node(0), "k", "never")
		c.WantError(err, "Lead of service svc", "no index today")
		w.awaitOpen(t, 0)
		w.broken.Store(false)
		check("an undone command and a failed Lead")

		failOver(c, "k", replicas)
		awaitFirstLeads(t, c)
		check("a power failure")

		if replicas > 1 {
			old := c.LeaderOf(service, "", "k")
			c.Isolate(old)
			_, _ = size.Do(t.Context(), old, "k", none{}) // it learns that it has no majority
			w.awaitOpen(t, 0)
			c.Heal()
			c.Settle()
			check("an isolation")
		}

		c.Join()
		c.Leave(c.LeaderOf(service, "", "k"))
		check("a move")

		c.Change(admin.ChangeRequest{Kind: "set", Service: service, Replicas: new(4 - replicas)})
		c.Settle()
		check("a change of the number of replicas")
	})
	w.awaitOpen(t, 0)
}

// A leader does not hand over because requests wait for its Lead: the next one would take as long.
func TestSlowLead(t *testing.T) {
	var w terms
	testcluster.Simulate(t, 3, config(3, w.vnode), func(t *testing.T, c *testcluster.Cluster) {
		awaitFirstLeads(t, c)
		c.SettledLeaderOf(service, "", "k")
		_, err := enrol.Do(t.Context(), c.Node(0), "k", "refused") // so that Lead is due again
		c.WantError(err, "not this one")
		w.begun.Store(0)
		w.slow.Store(true)
		testcluster.ForEach(t, 4, func(int) error {
			for range 100 {
				if _, err := size.Do(t.Context(), c.Node(0), "k", none{}); err == nil {
					return nil
				}
				time.Sleep(100 * time.Millisecond)
			}
			return errors.New("no query was answered")
		})
		if got := w.begun.Load(); got != 1 {
			t.Errorf("Lead was called %d times", got)
		}
	})
}
