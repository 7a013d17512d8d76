package cuts

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// A bank has accounts in kv, between which transactions move money, and tills in a service, which pass theirs on by
// messages, at once or after a timer. An empty account is deleted. Every balance begins at 0, so each kind adds up to
// 0 whenever nothing is under way.

const (
	tills    = "tills"
	accounts = 12
)

type none = struct{}

type payment struct {
	To     string
	Amount int
	After  time.Duration
}

var (
	pay      = typed.Command[payment, none]{Service: tills, Name: "pay"}
	forward  = typed.Command[payment, none]{Service: tills, Name: "forward", Internal: true}
	credit   = typed.Command[int, none]{Service: tills, Name: "credit", Internal: true}
	balance  = typed.Query[none, int]{Service: tills, Name: "balance"}
	balances typed.Records[int]
)

// till returns the service's vnode. A credit fails with the error of refuse, if that is not nil.
func till(refuse func() error) ringcore.Vnode {
	add := func(tx *ringcore.Tx, amount int) error {
		have, _, err := balances.Get(tx, tx.Key())
		return errors.Join(err, balances.Put(tx, tx.Key(), have+amount))
	}
	return typed.Methods{
		pay.By(func(tx *ringcore.Tx, p payment) (none, error) {
			if p.After > 0 {
				return none{}, errors.Join(add(tx, -p.Amount), forward.At(tx, fmt.Sprint(rand.Uint64()), tx.Now().Add(p.After), p))
			}
			return none{}, errors.Join(add(tx, -p.Amount), credit.Send(tx, p.To, p.Amount))
		}),
		forward.By(func(tx *ringcore.Tx, p payment) (none, error) { return none{}, credit.Send(tx, p.To, p.Amount) }),
		credit.By(func(tx *ringcore.Tx, amount int) (none, error) {
			if refuse == nil {
				return none{}, add(tx, amount)
			}
			tx.Fail(refuse())
			return none{}, add(tx, amount)
		}),
		balance.By(func(tx *ringcore.Tx, _ none) (int, error) {
			have, _, err := balances.Get(tx, tx.Key())
			return have, err
		}),
	}
}

func bankConfig(replicas int, refuse func() error) node.Config {
	return node.Config{Partitions: 8, Replicas: replicas, Services: []ringcore.Service{
		{Name: tills, New: func(ringcore.Partition) ringcore.Vnode { return till(refuse) }},
	}}
}

func account(value []byte, err error) (int, error) {
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	n, _ := strconv.Atoi(string(value))
	return n, err
}

func transfer(ctx context.Context, n *node.Node, from, to, amount int) error {
	return n.KV().Transact(ctx, func(tx *kv.Tx) error {
		for i, by := range map[int]int{from: -amount, to: amount} {
			key := []byte(testcluster.Key(i))
			switch have, err := account(tx.Get(testcluster.Bucket, key)); {
			case err != nil:
				return err
			case have+by == 0:
				tx.Delete(testcluster.Bucket, key)
			default:
				tx.Put(testcluster.Bucket, key, []byte(strconv.Itoa(have+by)))
			}
		}
		return nil
	})
}

// trade runs transfers and payments, each caller with pauses of about pace, until stop.
func trade(t *testing.T, c *testcluster.Cluster, pace time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for i := range 4 {
		r := rand.New(rand.NewPCG(c.Seed, uint64(i)))
		callers.Go(func() {
			for system.Sleep(ctx, testcluster.Between(r, pace/2, 2*pace)) {
				nodes, from := c.Nodes(), r.IntN(accounts)
				if len(nodes) == 0 {
					continue
				}
				n, to := testcluster.Pick(r, nodes), (from+1+r.IntN(accounts-1))%accounts
				// Whether a call takes effect does not matter to the sums.
				if i%2 == 0 {
					_ = transfer(ctx, n, from, to, 1+r.IntN(2))
				} else {
					_, _ = pay.Do(ctx, n, testcluster.Key(from), payment{testcluster.Key(to), 1 + r.IntN(1000), time.Duration(r.IntN(2)) * time.Second})
				}
			}
		})
	}
	stop = func() { cancel(); callers.Wait() }
	t.Cleanup(stop)
	return stop
}

// sums adds up the accounts and the tills, and counts those that are not empty.
func sums(t *testing.T, n *node.Node) (ofAccounts, ofTills, used int) {
	t.Helper()
	for i := range accounts {
		o, err := n.KV().Get(t.Context(), testcluster.Bucket, []byte(testcluster.Key(i)), kv.Options{})
		a, err := account(o.Value, err)
		b, errTill := balance.Do(t.Context(), n, testcluster.Key(i), none{})
		if err := errors.Join(err, errTill); err != nil {
			t.Fatal(err)
		}
		ofAccounts, ofTills = ofAccounts+a, ofTills+b
		used += min(a*a, 1) + min(b*b, 1)
	}
	return ofAccounts, ofTills, used
}

// wantBalanced waits for timers and messages, and checks that money has moved and none was made or lost.
func wantBalanced(t *testing.T, c *testcluster.Cluster, what string, n *node.Node) {
	t.Helper()
	testcluster.Eventually(t, "no timer or message is pending", func() error {
		if s := c.Pending(balance.Service); s.Timers+s.Messages > 0 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	if a, b, used := sums(t, n); a != 0 || b != 0 || used == 0 {
		t.Fatalf("%s: the accounts add up to %d and the tills to %d, and %d are in use", what, a, b, used)
	}
}
