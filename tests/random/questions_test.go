package random

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// Purses ask each other for money. They are keys of the relay, so its pauses and its check of pending calls cover them.

const (
	purses    = 6
	overdraft = 100 // all purses begin with 0
)

type purse struct {
	Cents int
	Asked int
	Open  []string // the tags of the questions without an answer
	Stray []string // those of answers to no open question
}

type loan struct {
	From    string
	Cents   int
	Trouble string    // what the lender does wrong, after it has taken the money
	Mended  time.Time // when a passing trouble ends
}

var (
	borrow    = typed.Command[loan, none]{Service: relayName, Name: "borrow"}
	lend      = typed.Command[loan, int]{Service: relayName, Name: "lend", Internal: true}
	borrowed  = typed.Command[typed.Answer[int], none]{Service: relayName, Name: "borrowed", Internal: true}
	openPurse = typed.Query[none, purse]{Service: relayName, Name: "open purse"}

	errOverdrawn = typed.NewError("overdrawn", 409)
)

func purseKey(i int) string { return fmt.Sprint("purse ", i) }

func onBorrow(tx *ringcore.Tx, p *purse, l loan) (none, error) {
	p.Asked++
	tag := fmt.Sprint(p.Asked)
	p.Open = append(p.Open, tag)
	l.Mended = time.Now().Add(2 * time.Second) // the simulation's time, which no episode sets back
	return none{}, lend.Ask(tx, l.From, l, borrowed, tag)
}

func onLend(tx *ringcore.Tx, l loan) (int, error) {
	p, err := onOpenPurse(tx, none{})
	if err != nil {
		return 0, err
	}
	p.Cents -= l.Cents
	err = typed.Records[purse]{}.Put(tx, tx.Key(), p) // first, so that an error has something to undo
	switch {
	case p.Cents < -overdraft:
		return 0, errOverdrawn
	case l.Trouble == "lasting":
		return 0, typed.Permanent(errors.New("the purse is torn"))
	case l.Trouble == "passing" && time.Now().Before(l.Mended):
		return 0, errors.New("the purse is stuck")
	}
	return l.Cents, err
}

func onBorrowed(_ *ringcore.Tx, p *purse, a typed.Answer[int]) (none, error) {
	p.Cents += a.Value
	if i := slices.Index(p.Open, a.Tag); i >= 0 {
		p.Open = slices.Delete(p.Open, i, i+1)
	} else {
		p.Stray = append(p.Stray, a.Tag)
	}
	return none{}, nil
}

func onOpenPurse(tx *ringcore.Tx, _ none) (purse, error) {
	p, _, err := typed.Records[purse]{}.Get(tx, tx.Key())
	return p, err
}

// borrowSoon has a few purses ask in the next seconds.
func (r *run) borrowSoon() {
	for range 6 {
		key := purseKey(r.rand.IntN(purses))
		l := loan{
			From:    purseKey(r.rand.IntN(purses)),
			Cents:   1 + r.rand.IntN(overdraft),
			Trouble: testcluster.Pick(r.rand, []string{"", "", "", "passing", "passing", "lasting"}),
		}
		at := r.running()
		wait := testcluster.Between(r.rand, time.Millisecond, 3*time.Second)
		r.relay.kicks.Go(func() {
			time.Sleep(wait)
			_, _ = borrow.Do(r.t.Context(), at, key, l) // the purse knows whether it has asked
		})
	}
}

// dropQuestions drops the pending questions to one purse.
func (r *run) dropQuestions(at *node.Node) error {
	which := admin.WithdrawRequest{All: true, Method: lend.Name, Key: purseKey(0)}
	_, err := at.Admin().(admin.ServiceBrake).Withdraw(r.ctx(), relayName, which, true)
	return err
}

// wantAnswered checks that each question has had one answer, and that money is conserved. No call is pending any more.
func (r *run) wantAnswered() {
	cents := 0
	for i := range purses {
		p, err := openPurse.Do(r.t.Context(), r.running(), purseKey(i), none{})
		r.c.Must(err)
		cents += p.Cents
		if len(p.Open)+len(p.Stray) > 0 {
			r.t.Errorf("%s: questions without an answer %q, with a second one %q", purseKey(i), p.Open, p.Stray)
		}
	}
	if cents != 0 {
		r.t.Errorf("the purses have %d cents together, and have begun with 0", cents)
	}
}
