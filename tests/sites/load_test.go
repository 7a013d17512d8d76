package sites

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
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// The load has three kinds of callers. Each advances a counter, so that what a cluster has can be compared with what
// was acknowledged when.
//
//	transfer   a transaction over three keys: two accounts, and the counter
//	order      a command that sets a timer, whose command sends a numbered message, which sends a receipt back
//	roll       in a quorum bucket: writes the next key, and deletes the one before
const (
	accounts = 6
	balance  = 100
	shops    = 4
)

type none = struct{}

// shop is the state of a key of the service.
type shop struct {
	Orders, Fired int
	FiredAt       time.Time
	Sent, Got     map[string]int // messages, by the other key
	Receipts      int
	Wrong         []string // messages that came twice or out of order
}

type parcel struct {
	From   string
	Number int
}

var (
	shopRecords = typed.Records[shop]{}
	order       = typed.Command[time.Duration, int]{Service: "shops", Name: "order"}
	ship        = typed.Command[int, none]{Service: "shops", Name: "ship", Internal: true}
	arrive      = typed.Command[parcel, none]{Service: "shops", Name: "arrive", Internal: true}
	receipt     = typed.Command[none, none]{Service: "shops", Name: "receipt", Internal: true}
	inspect     = typed.Query[none, shop]{Service: "shops", Name: "inspect"}
)

func shopKey(i int) string { return fmt.Sprint("shop", i%shops) }

func changeShop(tx *ringcore.Tx, change func(*shop) error) error {
	s, ok, err := shopRecords.Get(tx, tx.Key())
	if !ok {
		s.Sent, s.Got = map[string]int{}, map[string]int{}
	}
	return errors.Join(err, change(&s), shopRecords.Put(tx, tx.Key(), s))
}

func shopService() ringcore.Service {
	return testcluster.Service("shops", 0, typed.Methods{
		order.By(func(tx *ringcore.Tx, in time.Duration) (n int, err error) {
			err = changeShop(tx, func(s *shop) error {
				s.Orders++
				n = s.Orders
				return ship.At(tx, strconv.Itoa(n), tx.Now().Add(in), n)
			})
			return n, err
		}),
		ship.By(func(tx *ringcore.Tx, n int) (none, error) {
			return none{}, changeShop(tx, func(s *shop) error {
				to := shopKey(n)
				s.Fired, s.FiredAt = s.Fired+1, tx.Now()
				s.Sent[to]++
				return arrive.Send(tx, to, parcel{string(tx.Key()), s.Sent[to]})
			})
		}),
		arrive.By(func(tx *ringcore.Tx, p parcel) (none, error) {
			return none{}, changeShop(tx, func(s *shop) error {
				if s.Got[p.From]++; s.Got[p.From] != p.Number {
					s.Wrong = append(s.Wrong, fmt.Sprint(p))
				}
				return receipt.Send(tx, p.From, none{})
			})
		}),
		receipt.By(func(tx *ringcore.Tx, _ none) (none, error) {
			return none{}, changeShop(tx, func(s *shop) error { s.Receipts++; return nil })
		}),
		inspect.By(func(tx *ringcore.Tx, _ none) (shop, error) {
			s, _, err := shopRecords.Get(tx, tx.Key())
			return s, err
		}),
	})
}

func withShops(partitions int) node.Config {
	return node.Config{Partitions: partitions, Services: []ringcore.Service{shopService()}}
}

func put(ctx context.Context, n *node.Node, bucket, key, value string) error {
	return n.KV().Put(ctx, bucket, []byte(key), []byte(value), kv.Options{})
}

// ack is a value of a counter, and when it was acknowledged.
type ack struct {
	at    time.Time
	value int
}

// load is the callers, and what they were told.
type load struct {
	t    *testing.T
	stop func()

	mu     sync.Mutex
	acks   map[string][]ack // by counter
	rolled int              // the last key that roll has tried
}

func newLoad(s *site) *load {
	s.setBucket("rolls", wire.BucketChange{Exact: new(wire.SwitchOff)})
	for i := range accounts {
		s.Must(put(s.t.Context(), s.Node(0), "bank", fmt.Sprint(i), strconv.Itoa(balance)))
	}
	return &load{t: s.t, acks: make(map[string][]ack)}
}

// start runs the callers against a site until stop, each about once in pace.
func (l *load) start(s *site, pace time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	l.stop = func() { cancel(); callers.Wait() }
	l.t.Cleanup(l.stop)
	for i, call := range []func(context.Context, *node.Node, *rand.Rand) (string, int, error){transfer, transfer, placeOrder, l.roll} {
		r := rand.New(rand.NewPCG(s.Seed, uint64(i)))
		callers.Go(func() {
			for system.Sleep(ctx, testcluster.Between(r, time.Millisecond, 2*pace)) {
				nodes := s.Nodes()
				if len(nodes) == 0 {
					continue
				}
				limited, cancel := context.WithTimeout(ctx, 3*time.Second)
				if counter, value, err := call(limited, testcluster.Pick(r, nodes), r); err == nil {
					l.mu.Lock()
					l.acks[counter] = append(l.acks[counter], ack{time.Now(), value})
					l.mu.Unlock()
				}
				cancel()
			}
		})
	}
}

func number(tx *kv.Tx, key string) int {
	value, _ := tx.Get("bank", []byte(key)) // a failure fails the transaction
	n, _ := strconv.Atoi(string(value))     // 0 for a missing key
	return n
}

func transfer(ctx context.Context, n *node.Node, r *rand.Rand) (counter string, value int, err error) {
	from := r.IntN(accounts)
	to, amount := (from+1+r.IntN(accounts-1))%accounts, 1+r.IntN(9)
	counter = fmt.Sprint("transfers", from)
	err = n.KV().Transact(ctx, func(tx *kv.Tx) error {
		value = number(tx, counter) + 1
		for key, v := range map[string]int{counter: value, fmt.Sprint(from): number(tx, fmt.Sprint(from)) - amount, fmt.Sprint(to): number(tx, fmt.Sprint(to)) + amount} {
			tx.Put("bank", []byte(key), []byte(strconv.Itoa(v)))
		}
		return nil
	})
	return counter, value, err
}

func placeOrder(ctx context.Context, n *node.Node, r *rand.Rand) (string, int, error) {
	key := shopKey(r.IntN(shops))
	orders, err := order.Do(ctx, n, key, testcluster.Between(r, time.Millisecond, 2*time.Second))
	return key, orders, err
}

// roll is acknowledged with the number of a key that it has written, once it has deleted it again.
func (l *load) roll(ctx context.Context, n *node.Node, _ *rand.Rand) (string, int, error) {
	l.mu.Lock()
	l.rolled++
	i := l.rolled
	l.mu.Unlock()
	if err := errors.Join(put(ctx, n, "rolls", fmt.Sprint("kept", i), "v"), put(ctx, n, "rolls", fmt.Sprint("gone", i), "v")); err != nil {
		return "", 0, err
	}
	system.Sleep(ctx, time.Second) // so that the delete is in another segment
	_, err := n.KV().Delete(ctx, "rolls", fmt.Append(nil, "gone", i), kv.Options{})
	return "rolls", i, err
}

// before returns the values of a counter that were acknowledged before a time.
func (l *load) before(counter string, at time.Time) (values []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range l.acks[counter] {
		if a.at.Before(at) {
			values = append(values, a.value)
		}
	}
	return values
}

// check fails the test unless s has whole transactions, each message once, and all that was acknowledged before at.
// Nobody may write to s meanwhile.
func (l *load) check(s *site, at time.Time) {
	l.t.Helper()
	s.Logf("check all that was acknowledged before %s", at.Format(time.StampMilli))
	have := make(map[string]int)
	s.Must(s.Node(0).KV().Transact(l.t.Context(), func(tx *kv.Tx) error {
		have["sum"] = 0
		for i := range accounts {
			have["sum"] += number(tx, fmt.Sprint(i))
			have[fmt.Sprint("transfers", i)] = number(tx, fmt.Sprint("transfers", i))
		}
		return nil
	}))
	if have["sum"] != accounts*balance {
		l.t.Fatalf("the accounts sum to %d, want %d", have["sum"], accounts*balance)
	}
	testcluster.Within(l.t, 30*time.Second, "each timer and message has run once", func() error {
		time.Sleep(500 * time.Millisecond)
		return checkShops(l.t.Context(), s.Node(0), have)
	})
	acked := 0
	for counter, n := range have {
		for _, value := range l.before(counter, at) {
			if acked++; value > n {
				l.t.Fatalf("%s is %d, and %d was acknowledged", counter, n, value)
			}
		}
	}
	if acked == 0 {
		l.t.Fatal("nothing was acknowledged by then")
	}
	keys := make(map[string]bool)
	_, err := s.Node(0).KV().Keys(l.t.Context(), "rolls", kv.Options{}, func(e *kv.Entry) error { keys[string(e.Key)] = true; return nil })
	s.Must(err)
	for _, i := range l.before("rolls", at) {
		if kept, gone := keys[fmt.Sprint("kept", i)], !keys[fmt.Sprint("gone", i)]; !kept || !gone {
			l.t.Fatalf("roll %d was acknowledged: its put is there: %v; its delete: %v", i, kept, gone)
		}
	}
}

// checkShops fails unless all timers and messages have run once. It notes each shop's orders.
func checkShops(ctx context.Context, n *node.Node, orders map[string]int) error {
	all := make(map[string]shop)
	for i := range shops {
		s, err := inspect.Do(ctx, n, shopKey(i), none{})
		if err != nil {
			return err
		}
		all[shopKey(i)], orders[shopKey(i)] = s, s.Orders
	}
	for key, s := range all {
		if s.Fired != s.Orders || s.Receipts != s.Orders || len(s.Wrong) > 0 {
			return fmt.Errorf("%s: %+v", key, s)
		}
		for to := range all {
			if s.Sent[to] != all[to].Got[key] {
				return fmt.Errorf("%s has sent %d messages to %s, where %d have run", key, s.Sent[to], to, all[to].Got[key])
			}
		}
	}
	return nil
}
