package overload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

var (
	// ledgerBook counts in a key's record, and replaces the only entry of its map by one that is named after the count.
	ledgerBook = typed.Command[struct{}, int]{Service: "ledger", Name: "book"}
	// ledgerAudit reads the count, waits, and fails unless record and map still agree with it.
	ledgerAudit = typed.Query[time.Duration, int]{Service: "ledger", Name: "audit"}
	// ledgerPeek reads the count, and waits.
	ledgerPeek = typed.Query[time.Duration, int]{Service: "ledger", Name: "peek"}
)

// ledger is a cluster that runs the service of that name.
type ledger struct {
	*testcluster.Cluster
	t            *testing.T
	audits       atomic.Int32 // runs of that handler
	readsNoRange bool         // see entries
}

func ledgerCount(tx *ringcore.Tx) int {
	value, _ := tx.Get(tx.Key())
	n, _ := strconv.Atoi(string(value))
	return n
}

// entries returns the names in the key's map. With readsNoRange it only looks for the name n.
func (l *ledger) entries(tx *ringcore.Tx, n int) (names []string) {
	if l.readsNoRange {
		if _, found := tx.Map("last").Get(fmt.Append(nil, n)); found {
			names = append(names, strconv.Itoa(n))
		}
		return names
	}
	for key := range tx.Map("last").Descend(nil, nil) {
		names = append(names, string(key))
	}
	return names
}

func (l *ledger) service() ringcore.Service {
	return typed.Service("ledger",
		ledgerBook.By(func(tx *ringcore.Tx, _ struct{}) (int, error) {
			n := ledgerCount(tx) + 1
			tx.Put(tx.Key(), fmt.Append(nil, n))
			tx.Map("last").Delete(fmt.Append(nil, n-1))
			tx.Map("last").Put(fmt.Append(nil, n), []byte("1"))
			return n, nil
		}),
		ledgerAudit.By(func(tx *ringcore.Tx, wait time.Duration) (int, error) {
			l.audits.Add(1)
			n := ledgerCount(tx)
			time.Sleep(wait)
			entries := l.entries(tx, n)
			if again := ledgerCount(tx); again != n || !slices.Equal(entries, []string{strconv.Itoa(n)}) {
				return 0, fmt.Errorf("the count is %d and then %d, and the map has %v", n, again, entries)
			}
			return n, nil
		}),
		ledgerPeek.By(func(tx *ringcore.Tx, wait time.Duration) (int, error) {
			defer time.Sleep(wait)
			return ledgerCount(tx), nil
		}),
	)
}

// withLedger runs a story in which the key "k" has been booked once.
func withLedger(t *testing.T, replicas int, story func(t *testing.T, l *ledger), opts ...testcluster.Option) {
	l := new(ledger)
	svc := l.service()
	svc.N = replicas
	testcluster.Simulate(t, replicas, node.Config{Partitions: 8, Services: []ringcore.Service{svc}}, func(t *testing.T, c *testcluster.Cluster) {
		l.Cluster, l.t = c, t
		l.book("k")
		story(t, l)
	}, opts...)
}

func (l *ledger) book(key string) int {
	n, err := ledgerBook.Do(l.t.Context(), l.Node(0), key, struct{}{})
	if err != nil {
		l.t.Errorf("a command of %s: %v", key, err)
	}
	return n
}

// leader returns the node that answers the queries of "k".
func (l *ledger) leader() *node.Node {
	if len(l.Nodes()) == 1 {
		return l.Node(0)
	}
	return l.SettledLeaderOf("ledger", "", "k")
}

// neighbour returns another key of the partition of "k".
func (l *ledger) neighbour() string {
	r := l.Node(0).Parts().Meta.Ring()
	for i := 0; ; i++ {
		if key := testcluster.Key(i); r.Locate("", []byte(key)) == r.Locate("", []byte("k")) {
			return key
		}
	}
}

// slowAudit audits "k" with time to spare.
func (l *ledger) slowAudit(on typed.Caller, wait time.Duration) {
	ctx, cancel := context.WithTimeout(l.t.Context(), 4*wait)
	defer cancel()
	if _, err := ledgerAudit.Do(ctx, on, "k", wait); err != nil {
		l.t.Errorf("the slow query: %v", err)
	}
}

func (l *ledger) elections() (n int64) {
	status, err := l.Node(0).Admin().Status(l.t.Context())
	l.Must(err)
	for _, leader := range status.Leaders {
		n += leader.Elections
	}
	return n
}

// callInLoops has each of some callers repeat a call for a time, with a pause. It returns the sorted latencies.
func callInLoops(callers int, length, pause time.Duration, call func(caller int)) []time.Duration {
	end := time.Now().Add(length)
	took := make([][]time.Duration, callers)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				call(i)
				took[i] = append(took[i], time.Since(began))
				time.Sleep(pause)
			}
		})
	}
	all.Wait()
	return slices.Sorted(slices.Values(slices.Concat(took...)))
}
