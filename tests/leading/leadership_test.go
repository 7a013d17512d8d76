package leading

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/batch"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

var (
	whereIn  = typed.Command[none, ringcore.Partition]{Service: service, Name: "where-in", Options: typed.Options{Bucket: "b"}}
	inner    = typed.Command[none, ringcore.Partition]{Service: service, Name: "inner", Internal: true}
	stranger = typed.Command[none, ringcore.Partition]{Service: "other", Name: "inner", Internal: true}
)

func tellPartition(tx *ringcore.Tx, _ none) (ringcore.Partition, error) { return tx.Partition(), nil }

// leaderships has the last Leadership of each partition.
type leaderships struct {
	mu  sync.Mutex
	all map[ringcore.Partition]*ringcore.Leadership
}

type lender struct {
	typed.Methods
	to *leaderships
}

func (l *leaderships) vnode() ringcore.Vnode {
	return lender{typed.Methods{whereIn.By(tellPartition), inner.By(tellPartition)}, l}
}

func (v lender) WhileLeading(_ context.Context, lead *ringcore.Leadership) error {
	v.to.mu.Lock()
	v.to.all[lead.Partition()] = lead
	v.to.mu.Unlock()
	<-lead.Resigning()
	return nil
}

// settled returns them once the leaders have come to rest.
func (l *leaderships) settled(t *testing.T, want int) (all []*ringcore.Leadership) {
	t.Helper()
	time.Sleep(10 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) != want {
		t.Fatalf("%d partitions are led, want %d", len(l.all), want)
	}
	for _, lead := range l.all {
		all = append(all, lead)
	}
	return all
}

func simulateLeaderships(t *testing.T, replicas int, story func(*testing.T, *testcluster.Cluster, *leaderships), opts ...testcluster.Option) {
	l := &leaderships{all: make(map[ringcore.Partition]*ringcore.Leadership)}
	cfg := config(replicas, l.vnode)
	cfg.Services = append(cfg.Services, ringcore.Service{Name: stranger.Service, New: func(ringcore.Partition) ringcore.Vnode {
		return lender{typed.Methods{stranger.By(tellPartition)}, &leaderships{all: make(map[ringcore.Partition]*ringcore.Leadership)}}
	}})
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) { story(t, c, l) }, opts...)
}

func wantNoWarning(c *testcluster.Cluster) {
	c.AwaitStatus(c.Node(0), "no warning", func(s *admin.StatusView) bool { return len(s.Warnings) == 0 })
}

func TestKeyInReachesTheOwnPartition(t *testing.T) {
	simulateLeaderships(t, 3, func(t *testing.T, c *testcluster.Cluster, l *leaderships) {
		if !c.Node(0).Parts().Meta.Ring().Policy.HashTags {
			t.Fatal("the cluster has no hash tags, which place the keys of a named bucket")
		}
		check := func(partitions int) {
			for _, lead := range l.settled(t, partitions) {
				reached, err := whereIn.Do(t.Context(), lead, string(lead.KeyIn("b")), none{})
				c.Must(err)
				if reached != lead.Partition() || !lead.Owns("{tag}", lead.KeyIn("{tag}")) {
					t.Errorf("partition %d has reached %d, and has the key %s in {tag}", lead.Partition(), reached, lead.KeyIn("{tag}"))
				}
				if string(lead.KeyIn("")) != string(lead.Key()) {
					t.Errorf("partition %d has the keys %s and %s", lead.Partition(), lead.KeyIn(""), lead.Key())
				}
			}
		}
		check(8)
		c.Resize(32)
		check(32)
		wantNoWarning(c)
	})
}

func TestOwnKeyInAnotherBucketWarns(t *testing.T) {
	simulateLeaderships(t, 3, func(t *testing.T, c *testcluster.Cluster, l *leaderships) {
		for _, lead := range l.settled(t, 8) {
			_, err := whereIn.Do(t.Context(), lead, string(lead.Key()), none{})
			c.Must(err)
		}
		awaitWarning(c, "lead.Key()", `lead.KeyIn("b")`)
	})
}

func TestLeadershipCallsTheInternalCommandsOfItsService(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		simulateLeaderships(t, replicas, func(t *testing.T, c *testcluster.Cluster, l *leaderships) {
			lead := l.settled(t, 8)[0]
			var calls []typed.Keyed[none]
			for i := range 40 { // some are led by other nodes
				calls = append(calls, typed.Keyed[none]{Key: fmt.Sprint(i)})
				_, err := inner.Once("first").Do(t.Context(), lead, fmt.Sprint(i), none{})
				c.Must(err)
			}
			inner.DoAll(t.Context(), lead, calls, func(_ int, _ ringcore.Partition, err error) { c.Must(err) })

			_, err := stranger.Do(t.Context(), lead, "k", none{})
			c.WantError(err, "is internal")
			inner.DoAll(t.Context(), c.Node(0), calls, func(_ int, _ ringcore.Partition, err error) { c.WantError(err, "is internal") })

			marked, err := inner.Call("k", none{})
			c.Must(err)
			marked.Body = header.Header{Marks: header.Leader}.Wrap(marked.Body)
			_, err = typed.Client(c.Client(client.Config{})).Command(t.Context(), service, marked)
			c.WantError(err, "only nodes")
			_, err = c.Node(0).Command(t.Context(), service, marked)
			c.WantError(err, "only a Leadership")
			c.Node(0).Commands(t.Context(), service, []wire.Call{marked}, func(_ int, _ []byte, err error) { c.WantError(err, "only a Leadership") })
			inBatch := ringcore.Call{Key: marked.Key, Body: batch.Append(nil, marked.Key, marked.Body)}
			replies, err := typed.Client(c.Client(client.Config{})).Command(t.Context(), service, inBatch)
			c.Must(err)
			var outcome wire.BatchedReply
			if _, ok := outcome.Cut(replies); !ok || outcome.Code != wire.NotSupported {
				t.Errorf("a client's batch with the mark has the outcome %v", outcome.Code)
			}
		})
	})
}

func TestInternalCommandsOfALeadershipWaitForTheUpgrade(t *testing.T) {
	simulateLeaderships(t, 3, func(t *testing.T, c *testcluster.Cluster, l *leaderships) {
		lead := l.settled(t, 8)[0]
		_, err := inner.Do(t.Context(), lead, "k", none{})
		c.WantError(err, "capability leader-calls")
		if !errors.Is(err, ringcore.ErrNotSupported) {
			t.Errorf("the error is %#v", err)
		}
		passedOn, err := inner.Call("k", none{}) // as an older member would, for a client
		c.Must(err)
		passedOn.Body = header.Header{Marks: header.Leader}.Wrap(passedOn.Body)
		_, err = c.Node(0).Parts().Router.Command(t.Context(), service, passedOn)
		if !errors.Is(err, ringcore.ErrNotSupported) {
			t.Errorf("a marked call has the error %v", err)
		}
		_, err = whereIn.Do(t.Context(), lead, "k", none{})
		c.Must(err)
	}, func(s *testcluster.Spec) { s.Hold = map[string]int{header.LeaderCapability: 0} })
}
