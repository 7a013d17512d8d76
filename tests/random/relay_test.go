package random

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// The relay service defers calls, and notes in its records each that comes twice, early or out of order.

const (
	relayName = "relay"
	relayKeys = 6
)

// station is the record of a key.
type station struct {
	Kicks     int
	Sent, Got map[string]int // by the other key: the number of the last message
	Open      []string       // timers and tasks
	Cards     []letter       // messages that may come in any order
	Deferred  int            // commands that have run
	Planned   []string       // stalls
	Stalled   []string       // those that have run
	Wrong     []string
}

type (
	none    = struct{}
	kickOff struct {
		To    string
		After time.Duration
	}
	letter struct {
		From string
		No   int
	}
	alarm struct {
		Name, To string
		Due      time.Time
	}
)

var (
	kick     = typed.Command[kickOff, none]{Service: relayName, Name: "kick"}
	receive  = typed.Command[letter, none]{Service: relayName, Name: "receive", Internal: true}
	postcard = typed.Command[letter, none]{Service: relayName, Name: "postcard", Internal: true}
	ringing  = typed.Command[alarm, none]{Service: relayName, Name: "ring", Internal: true}
	finished = typed.Command[string, none]{Service: relayName, Name: "finished", Internal: true}
	errand   = typed.Task[string, string]{Service: relayName, Name: "errand", Then: finished}
	look     = typed.Query[none, station]{Service: relayName, Name: "look"}
	stations typed.Records[station]
)

// services are those of the workloads, the post, the hotel and the relay.
func services() []ringcore.Service {
	return append(workload.Services(), postService(), agencyService(), oldHotel(), watchmenService(), libraryService(true), ringcore.Service{Name: relayName, New: func(ringcore.Partition) ringcore.Vnode {
		return append(append(jobMethods(), haulMethods()...),
			kick.By(atStation(onKick)), receive.By(atStation(onReceive)), ringing.By(atStation(onRing)), errand.By(onErrand),
			postcard.By(atStation(onPostcard)), planStall.By(atStation(onPlanStall)), stalling.By(atStation(onStall)),
			finished.By(atStation(func(_ *ringcore.Tx, s *station, name string) error { s.close(name); return nil })),
			borrow.By(typed.Update(onBorrow)), lend.By(onLend), borrowed.By(typed.Update(onBorrowed)), openPurse.By(onOpenPurse),
			addVisit.By(typed.Update(onAddVisit)), listVisits.By(onListVisits),
			look.By(func(tx *ringcore.Tx, _ none) (station, error) { s, _, err := stations.Get(tx, tx.Key()); return s, err }),
		)
	}})
}

func atStation[A any](change func(*ringcore.Tx, *station, A) error) func(*ringcore.Tx, A) (none, error) {
	return func(tx *ringcore.Tx, args A) (none, error) {
		s, ok, err := stations.Get(tx, tx.Key())
		if !ok {
			s = station{Sent: map[string]int{}, Got: map[string]int{}}
		}
		if tx.Deferred() {
			s.Deferred++
		}
		return none{}, errors.Join(err, change(tx, &s, args), stations.Put(tx, tx.Key(), s))
	}
}

// onKick sends two messages, and sets a timer that sends another and starts a task. It also sets one and cancels it.
func onKick(tx *ringcore.Tx, s *station, k kickOff) error {
	s.Kicks++
	a := alarm{fmt.Sprint("timer ", s.Kicks), k.To, tx.Now().Add(k.After)}
	s.Open = append(s.Open, a.Name)
	err := ringing.At(tx, "cancelled", a.Due, alarm{Name: "cancelled"})
	tx.Cancel("cancelled")
	card := letter{string(tx.Key()), s.Kicks}
	return errors.Join(err, s.send(tx, k.To), postcard.Send(tx, k.To, card), ringing.At(tx, a.Name, a.Due, a))
}

func (s *station) send(tx *ringcore.Tx, to string) error {
	s.Sent[to]++
	return receive.Send(tx, to, letter{string(tx.Key()), s.Sent[to]})
}

func (s *station) close(name string) {
	if !slices.Contains(s.Open, name) {
		s.Wrong = append(s.Wrong, name+" is not open")
	}
	s.Open = slices.DeleteFunc(s.Open, func(open string) bool { return open == name })
}

func onReceive(_ *ringcore.Tx, s *station, l letter) error {
	if l.No != s.Got[l.From]+1 {
		s.Wrong = append(s.Wrong, fmt.Sprintf("message %d from %s came after %d", l.No, l.From, s.Got[l.From]))
	}
	s.Got[l.From] = l.No
	return nil
}

func onPostcard(_ *ringcore.Tx, s *station, card letter) error {
	if slices.Contains(s.Cards, card) {
		s.Wrong = append(s.Wrong, fmt.Sprintf("postcard %d from %s came twice", card.No, card.From))
	}
	s.Cards = append(s.Cards, card)
	return nil
}

func onRing(tx *ringcore.Tx, s *station, a alarm) error {
	if s.close(a.Name); tx.Now().Before(a.Due) {
		s.Wrong = append(s.Wrong, fmt.Sprintf("%s came %v early", a.Name, a.Due.Sub(tx.Now())))
	}
	s.Open = append(s.Open, "task of "+a.Name)
	return errors.Join(s.send(tx, a.To), errand.Start(tx, "task of "+a.Name))
}

func onErrand(ctx context.Context, run typed.Run, name string) (string, error) {
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case <-time.After(rand.N(time.Second)):
	}
	if run.Attempt == 1 && rand.N(4) == 0 {
		return "", errors.New("the other system is busy")
	}
	return name, nil
}

// relay kicks stations.
type relay struct {
	kicks sync.WaitGroup

	mu           sync.Mutex
	acked, tried int
}

// kickSoon kicks a few stations in the next seconds, when an episode has begun. Their timers are due throughout it.
func (r *run) kickSoon() {
	r.borrowSoon()
	for range 6 {
		from, k := fmt.Sprint(r.rand.IntN(relayKeys)), kickOff{fmt.Sprint(r.rand.IntN(relayKeys)), time.Duration(r.rand.Int64N(1 << (28 + r.rand.IntN(8))))}
		n, wait := r.running(), time.Duration(r.rand.Int64N(int64(3*time.Second)))
		r.relay.kicks.Go(func() {
			time.Sleep(wait)
			_, err := kick.Do(r.t.Context(), n, from, k)
			r.relay.mu.Lock()
			defer r.relay.mu.Unlock()
			if r.relay.tried++; err == nil {
				r.relay.acked++
			}
		})
	}
}

// wantRelayed waits, without a request to the service, until no deferred call is left. Each must have run once.
func (r *run) wantRelayed() {
	r.relay.kicks.Wait()
	time.Sleep(40 * time.Second) // the longest timer, and its task
	for _, n := range r.c.Nodes() {
		if left := deferredAt(n); left != (host.DeferredStatus{Service: relayName}) {
			r.t.Errorf("%s has deferred calls left: %+v", n.Name(), left)
		}
	}
	all, kicks := map[string]station{}, 0
	for i := range relayKeys {
		s, err := look.Do(r.t.Context(), r.running(), fmt.Sprint(i), none{})
		r.c.Must(err)
		all[fmt.Sprint(i)], kicks = s, kicks+s.Kicks
	}
	cards := 0
	for key, s := range all {
		cards += len(s.Cards)
		if len(s.Open)+len(s.Wrong) > 0 {
			r.t.Errorf("station %s: still open %q, wrong %q", key, s.Open, s.Wrong)
		}
		for other, o := range all {
			if s.Sent[other] != o.Got[key] {
				r.t.Errorf("station %s has sent %d messages to %s, which got %d", key, s.Sent[other], other, o.Got[key])
			}
		}
	}
	if cards != kicks {
		r.t.Errorf("%d postcards have come, of %d", cards, kicks)
	}
	if kicks < r.relay.acked || kicks > r.relay.tried {
		r.t.Errorf("%d kicks have run, of %d with %d acknowledged", kicks, r.relay.tried, r.relay.acked)
	}
}

func deferredAt(n *node.Node) host.DeferredStatus {
	all := n.Parts().Vnodes.Deferred()
	return all[slices.IndexFunc(all, func(s host.DeferredStatus) bool { return s.Service == relayName })]
}
