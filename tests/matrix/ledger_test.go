package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/typed"
)

type none = struct{}

// A symptom is what a user would say is wrong.
type symptom string

const (
	isLost         symptom = "lost"
	isLostSilently symptom = "lost in silence" // the loss itself may be unavoidable
	isDoubled      symptom = "doubled"
	isRepeated     symptom = "repeated" // a try has started over
	isLate         symptom = "late"
	isStuck        symptom = "stuck"
	isWrong        symptom = "wrong"
	isExceeded     symptom = "exceeded"
)

var symptoms = []symptom{isLost, isLostSilently, isDoubled, isRepeated, isLate, isStuck, isWrong, isExceeded}

type complaint struct {
	symptom symptom
	text    string
}

// complaints keeps the first complaint of each symptom, and counts the others.
type complaints struct {
	first  []complaint
	counts map[symptom]int
}

func (cs *complaints) add(s symptom, format string, args ...any) {
	if cs.counts == nil {
		cs.counts = make(map[symptom]int)
	}
	cs.counts[s]++
	if cs.counts[s] == 1 {
		cs.first = append(cs.first, complaint{s, fmt.Sprintf(format, args...)})
	}
}

func (cs *complaints) list() []complaint {
	list := slices.Clone(cs.first)
	for i, c := range list {
		if others := cs.counts[c.symptom] - 1; others > 0 {
			list[i].text = fmt.Sprintf("%s (and %d more)", c.text, others)
		}
	}
	return list
}

// An answer is what a caller was told.
type answer int

const (
	unknown answer = iota
	acknowledged
	refused // the call has had no effect
)

// answerOf reads an error as guarantee 16a does.
func answerOf(err error) answer {
	if err == nil {
		return acknowledged
	}
	e, isVerdict := errors.AsType[*wire.Error](err)
	if !isVerdict || errors.Is(err, errCallerGone) || slices.Contains([]wire.Code{wire.Maybe, wire.QuorumNotMet, wire.Deadline}, e.Code) {
		return unknown
	}
	return refused
}

// An order is something that a caller has asked for, and that must happen once.
type order struct {
	placed, due time.Time
	answer      answer
	err         error
	effects     []time.Time
}

// A ledger is a caller's own record of its orders. They are numbered from 0.
type ledger struct {
	what string // the kind of its orders, such as "timer"

	mu     sync.Mutex
	orders []order
}

// place numbers an order that is due after a time, and notes the answer to it.
func (l *ledger) place(after time.Duration, send func(number int) error) {
	l.mu.Lock()
	number := len(l.orders)
	l.orders = append(l.orders, order{placed: time.Now(), due: time.Now().Add(after)})
	l.mu.Unlock()
	err := send(number)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.orders[number].answer, l.orders[number].err = answerOf(err), err
}

// The methods below are for judges, so no order is placed meanwhile.

// match gives the orders their effects, and returns an error if an acknowledged one has none.
func (l *ledger) match(entries []entry) error {
	for i := range l.orders {
		l.orders[i].effects = nil
	}
	for _, e := range entries {
		if e.What == l.what {
			l.orders[e.Number].effects = append(l.orders[e.Number].effects, e.At)
		}
	}
	if i := slices.IndexFunc(l.orders, order.isMissing); i >= 0 {
		return fmt.Errorf("%s %d is missing", l.what, i)
	}
	return nil
}

func (o order) isMissing() bool { return o.answer == acknowledged && len(o.effects) == 0 }

// standards is what a user expects of a ledger's orders.
type standards struct {
	missing symptom // isStuck if the cluster still lists work, else isLost
	said    string  // see whatWasSaid
	// allowance returns how long after its due time an order's effect may come.
	allowance func(number int, due time.Time) time.Duration
}

func (l *ledger) judge(s standards, cs *complaints) {
	for number, o := range l.orders {
		switch {
		case o.isMissing():
			cs.add(s.missing, "%s %d, due at %s, was acknowledged and has not happened; %s", l.what, number, clock(o.due), s.said)
		case len(o.effects) > 1:
			cs.add(isDoubled, "%s %d has happened %d times", l.what, number, len(o.effects))
		case len(o.effects) == 0:
		case o.answer == refused:
			cs.add(isWrong, "%s %d, due at %s, has happened although it was refused with: %v", l.what, number, clock(o.due), o.err)
		case o.answer == acknowledged && o.effects[0].Sub(o.due) > s.allowance(number, o.due):
			cs.add(isLate, "%s %d, due at %s, has taken %v; %s", l.what, number, clock(o.due), o.effects[0].Sub(o.due).Round(time.Second), s.said)
		}
	}
}

// judgeAnswers checks that a healthy cluster takes each order, and a disturbed one that must go on most of them. The others may
// have gone through the victim.
func (tr *trial) judgeAnswers(l *ledger, mayStop bool, cs *complaints) {
	var failed []order
	servedAgain := false
	for number, o := range l.orders {
		healthy := o.placed.After(tr.healed)
		servedAgain = servedAgain || healthy && o.err == nil
		if o.err == nil {
			continue
		}
		if !errors.Is(o.err, ringcore.ErrNotSupported) { // that is the right answer while a node runs an earlier release
			failed = append(failed, o)
		}
		if healthy {
			cs.add(isStuck, "%s %d has failed at %s, in a healthy cluster: %v", l.what, number, clock(o.placed), o.err)
		}
	}
	if !servedAgain {
		cs.add(isStuck, "no %s was acknowledged since the cluster was healed", l.what)
	}
	if !mayStop && len(failed) > 2*len(l.orders)/3 {
		cs.add(isLate, "%d of %d calls for a %s have failed, the first with: %v", len(failed), len(l.orders), l.what, failed[0].err)
	}
}

// clock prints a time as minutes and seconds. A simulation begins at a full hour.
func clock(t time.Time) string { return t.Format("04:05.0") }

// An entry says that an order has happened. A service stores those of a key as the key's state.
type entry struct {
	What   string
	Number int
	At     time.Time
	Detail string `json:",omitempty"`
}

func newEntry(what string, number int) entry {
	return entry{What: what, Number: number, At: time.Now()}
}

// A book is the entries of one service.
type book string

var storedEntries typed.Records[[]entry]

// enter adds an entry to the state of the transaction's key.
func enter(tx *ringcore.Tx, entries ...entry) error {
	stored, _, err := storedEntries.Get(tx, tx.Key())
	if err != nil {
		return err
	}
	return storedEntries.Put(tx, tx.Key(), append(stored, entries...))
}

func (b book) listing() typed.Cover[none, []entry] {
	return typed.Cover[none, []entry]{Service: string(b), Name: "entries"}
}

// methods returns what a service with a book must list.
func (b book) methods() typed.Methods {
	list := b.listing().By(func(_ none, _ []byte, r ringcore.Record) ([]entry, bool, error) {
		entries, err := storedEntries.Parse(r.Value)
		return entries, err == nil, nil // a spare key has another type
	})
	return append(disturbance.Methods(string(b)), list)
}

// read waits until all ledgers have their acknowledged orders in the book, and returns its entries.
func (tr *trial) read(b book, cs *complaints, ledgers ...*ledger) (entries []entry, ok bool) {
	var unreadable error
	_ = tr.await(func() error { // the ledgers show what is missing
		entries = nil
		unreadable = tr.call(func(ctx context.Context, on *node.Node) error {
			items, err := b.listing().All(ctx, on, none{})
			for _, item := range items {
				entries = append(entries, item.Value...)
			}
			return err
		})
		err := unreadable
		for _, l := range ledgers {
			err = errors.Join(err, l.match(entries))
		}
		return err
	})
	for _, l := range ledgers {
		tr.judgeAnswers(l, tr.mayStop(), cs)
	}
	if unreadable != nil {
		cs.add(isStuck, "%s cannot be read: %v", b, unreadable)
	}
	return entries, unreadable == nil
}

// standards returns those of a service whose orders usually take at most bound.
func (tr *trial) standards(service string, bound time.Duration, mayStop func(number int) bool) standards {
	s := standards{missing: isLost, said: tr.whatWasSaid(service)}
	s.allowance = func(number int, due time.Time) time.Duration { return tr.allowance(due, bound, mayStop(number)) }
	_ = tr.call(func(ctx context.Context, on *node.Node) error { // without an answer, nothing is listed
		for _, parked := range []bool{false, true} {
			listed, _ := on.Admin().(admin.ServiceOperator).DeferredCalls(ctx, service, admin.DeferredQuery{Parked: parked, Limit: 1})
			if listed.Total > 0 {
				s.missing = isStuck
			}
		}
		return nil
	})
	return s
}

func always(value bool) func(int) bool { return func(int) bool { return value } }
