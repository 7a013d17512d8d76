package leading

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/pinned"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

var (
	claimAs   = typed.Command[uint64, none]{Service: service, Name: "claim"} // takes the token of its sender
	claimInAs = typed.Command[uint64, none]{Service: service, Name: "claim-in", Options: typed.Options{Bucket: "b"}}
	failLate  = typed.Command[time.Duration, none]{Service: service, Name: "fail-late"} // writes, sleeps and fails
)

// ownKeys is a cluster whose vnodes count the commands that the Leadership of another vnode has sent them.
type ownKeys struct {
	*testcluster.Cluster
	leaderships
	strays atomic.Int32
}

type strayCounter struct {
	lender
	token atomic.Uint64
}

func (k *ownKeys) vnode() ringcore.Vnode {
	v := &strayCounter{lender: lender{to: &k.leaderships}}
	onClaim := func(_ *ringcore.Tx, token uint64) (none, error) {
		if token != v.token.Load() {
			k.strays.Add(1)
		}
		return none{}, nil
	}
	v.Methods = typed.Methods{claimAs.By(onClaim), claimInAs.By(onClaim), failLate.By(func(tx *ringcore.Tx, d time.Duration) (none, error) {
		tx.Put(tx.Key(), []byte("undone"))
		time.Sleep(d)
		return none{}, errors.New("too late")
	})}
	return v
}

func (v *strayCounter) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	v.token.Store(lead.Token())
	return v.lender.WhileLeading(ctx, lead)
}

// simulateOwnKeys has the story's Leadership send commands to its own keys, while the story ends that Leadership.
func simulateOwnKeys(t *testing.T, replicas int, story func(k *ownKeys, key string, send func())) {
	k := &ownKeys{leaderships: leaderships{all: make(map[ringcore.Partition]*ringcore.Leadership)}}
	testcluster.Simulate(t, 3, config(replicas, k.vnode), func(t *testing.T, c *testcluster.Cluster) {
		k.Cluster = c
		lead := k.settled(t, 8)[0]
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		claims := []func() (none, error){
			func() (none, error) { return claimAs.Do(ctx, lead, string(lead.Key()), lead.Token()) },
			func() (none, error) { return claimInAs.Do(ctx, lead, string(lead.KeyIn("b")), lead.Token()) },
			func() (_ none, err error) {
				call := typed.Keyed[uint64]{Key: string(lead.Key()), Args: lead.Token()}
				claimAs.DoAll(ctx, lead, []typed.Keyed[uint64]{call, call}, func(_ int, _ none, failure error) { err = failure })
				return none{}, err
			},
		}
		for _, claim := range claims {
			_, err := claim()
			c.Must(err)
		}
		var senders sync.WaitGroup
		story(k, string(lead.Key()), func() {
			for _, claim := range claims {
				senders.Go(func() {
					if _, err := claim(); testcluster.Mentions(err, pinned.Ended, "WhileLeading was interrupted") != nil {
						t.Errorf("the command has returned %v", err)
					}
				})
			}
		})
		senders.Wait()
		time.Sleep(10 * time.Second) // a retry could still run
		if n := k.strays.Load(); n > 0 {
			t.Errorf("%d commands have run on another vnode", n)
		}
	})
}

// A deposed leader's last command would otherwise close the buffer that its successor has opened.
func TestCommandForOwnKeyDoesNotReachTheNextLeader(t *testing.T) {
	simulateOwnKeys(t, 3, func(k *ownKeys, key string, send func()) {
		k.Isolate(k.LeaderOf(service, "", key))
		time.Sleep(700 * time.Millisecond) // its lease ends, so it cannot answer alone
		send()
		time.Sleep(700 * time.Millisecond)
		k.Heal()
	})
}

func TestCommandForOwnKeyDoesNotReachTheReplacement(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		simulateOwnKeys(t, replicas, func(k *ownKeys, key string, send func()) {
			var failing sync.WaitGroup
			failing.Go(func() { _, _ = failLate.Do(context.Background(), k.Node(0), key, 200*time.Millisecond) })
			time.Sleep(100 * time.Millisecond)
			send()
			failing.Wait()
		})
	})
}

// Such a command may carry data. Its key begins like an own key here.
func TestCommandForAnotherKeyFollowsTheLead(t *testing.T) {
	simulateLeaderships(t, 3, func(t *testing.T, c *testcluster.Cluster, l *leaderships) {
		lead := l.settled(t, 8)[0]
		key := string(lead.Key()) + "0"
		for i := 1; !lead.Owns("", []byte(key)); i++ {
			key = fmt.Sprint(string(lead.Key()), i)
		}
		c.Isolate(c.LeaderOf(service, "", key))
		time.Sleep(700 * time.Millisecond)
		heal := time.AfterFunc(700*time.Millisecond, c.Heal)
		defer heal.Stop()
		_, err := inner.Do(t.Context(), lead, key, none{})
		c.Must(err)
	})
}
