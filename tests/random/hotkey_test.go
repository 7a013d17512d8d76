package random

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// A slowVisit is a command of the relay. It adds its number to a list, and counts that list in a second record.
type slowVisit struct {
	Number int
	Takes  time.Duration
}

type visitors struct {
	Numbers []int
	Count   int
}

var (
	addVisit   = typed.Command[slowVisit, none]{Service: relayName, Name: "add visit"}
	listVisits = typed.Query[time.Duration, visitors]{Service: relayName, Name: "list visits"}

	visitLists  typed.Records[[]int]
	visitCounts = typed.Map[int]{Name: "visits"}
)

func onAddVisit(tx *ringcore.Tx, numbers *[]int, v slowVisit) (none, error) {
	time.Sleep(v.Takes)
	*numbers = append(*numbers, v.Number)
	return none{}, visitCounts.Put(tx, "count", len(*numbers))
}

// onListVisits pauses between its two reads.
func onListVisits(tx *ringcore.Tx, pause time.Duration) (v visitors, err error) {
	if v.Numbers, _, err = visitLists.Get(tx, tx.Key()); err != nil {
		return v, err
	}
	time.Sleep(pause)
	v.Count, _, err = visitCounts.Get(tx, "count")
	return v, err
}

// hotKey is a key that gets more visits than its handler can do.
type hotKey struct {
	r     *run
	on    typed.Caller
	key   string
	takes time.Duration

	mu                    sync.Mutex
	acknowledged, refused []int
}

// floodHotKey overloads a key with slow commands and queries, every other time through a fault. An acknowledged visit
// counts once and a refused one never, and a query sees whole visits. wantRelayed checks the partition's deferred calls.
func (r *run) floodHotKey() {
	const visits = 120
	cl := r.c.Client(client.Config{})
	defer func() { r.c.Must(cl.Close()) }()
	h := &hotKey{r: r, on: typed.Client(cl), key: fmt.Sprint("hot at ", r.c.World().Elapsed())}
	h.takes = testcluster.Between(r.rand, 50*time.Millisecond, 400*time.Millisecond)
	interval := h.takes / time.Duration(2+r.rand.IntN(9))
	faultAt := r.rand.IntN(2 * visits)
	var calls sync.WaitGroup
	for number := range visits {
		if number == faultAt {
			r.fault()
		}
		calls.Go(func() { h.visit(number) })
		if number%4 == 0 {
			calls.Go(func() { _ = h.check(h.on) }) // it may be refused
		}
		time.Sleep(interval)
	}
	calls.Wait()
	r.EndFaults()
	r.c.Logf("visits of %v: %d acknowledged, %d refused", h.takes, len(h.acknowledged), len(h.refused))
	r.insist("list the visits", func(at *node.Node) error { return h.check(at) })
}

func (h *hotKey) visit(number int) {
	_, err := addVisit.Do(h.r.t.Context(), h.on, h.key, slowVisit{number, h.takes})
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case err == nil:
		h.acknowledged = append(h.acknowledged, number)
	case errors.Is(err, client.ErrOverload):
		h.refused = append(h.refused, number)
	}
}

// check fails the test for a wrong answer, and returns an error if there is no answer.
func (h *hotKey) check(on typed.Caller) error {
	h.mu.Lock()
	acknowledged := slices.Clone(h.acknowledged)
	refused := slices.Clone(h.refused)
	h.mu.Unlock()
	v, err := listVisits.Do(h.r.ctx(), on, h.key, 2*h.takes)
	if err != nil {
		return err
	}
	if v.Count != len(v.Numbers) {
		h.r.t.Errorf("%s: a query has seen %d visits, and a count of %d", h.key, len(v.Numbers), v.Count)
	}
	for i, number := range v.Numbers {
		if slices.Contains(refused, number) || slices.Contains(v.Numbers[:i], number) {
			h.r.t.Errorf("%s: visit %d was refused, or counts twice: %v", h.key, number, v.Numbers)
		}
	}
	for _, number := range acknowledged {
		if !slices.Contains(v.Numbers, number) {
			h.r.t.Errorf("%s: visit %d was acknowledged, and is missing", h.key, number)
		}
	}
	return nil
}
