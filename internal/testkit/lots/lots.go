// Package lots is the services that make soak NAME=lots and make bench NAME=services load: lots that a timer closes, and
// wallets that a message credits. The program in node runs them.
package lots

import (
	"errors"
	"strconv"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Lot is the record of a lot.
type Lot struct {
	Seller string // the wallet to credit; none if empty
	Price  int
	Ends   time.Time

	Closings int           // how often its timer has run
	Late     time.Duration // after Ends, the last time
}

// Payment is what a wallet is credited with.
type Payment struct {
	Cents             int
	Currency, Purpose string
}

// PaymentOf returns a payment of ordinary size.
func PaymentOf(cents int) Payment {
	return Payment{Cents: cents, Currency: "EUR", Purpose: "sale of a mantel clock"}
}

// Wallet is the record of a wallet. Its JSON has about 130 bytes.
type Wallet struct {
	Balance int
	Changed time.Time
	Last    Payment
}

// Payout credits Count wallets with 1 each. They are numbered from First, modulo Wallets.
type Payout struct{ First, Count int }

// Wallets is how many wallets a Payout knows.
const Wallets = 10_000

// None is the argument or reply of a method that has none.
type None = struct{}

// The methods.
var (
	Open    = typed.Command[Lot, None]{Service: "lots", Name: "open"} // does nothing if the lot exists
	Get     = typed.Query[None, Lot]{Service: "lots", Name: "get"}
	Pay     = typed.Command[Payout, None]{Service: "lots", Name: "pay"}
	Remind  = typed.Command[int, None]{Service: "lots", Name: "remind"} // sets so many timers for tomorrow
	closing = typed.Command[None, None]{Service: "lots", Name: "close", Internal: true}

	Credit  = typed.Command[Payment, Wallet]{Service: "wallets", Name: "credit"}
	Balance = typed.Query[None, int]{Service: "wallets", Name: "balance"}
	Total   = typed.Aggregate[None, int]{Service: "wallets", Name: "total", Reduce: typed.Sum[int]}

	lots    typed.Records[Lot]
	wallets typed.Records[Wallet]
)

// Services are the lots and the wallets.
var Services = []ringcore.Service{
	{Name: "lots", New: func(ringcore.Partition) ringcore.Vnode {
		return typed.Methods{Open.By(open), Get.By(get), Pay.By(pay), Remind.By(remind), closing.By(closeLot)}
	}},
	{Name: "wallets", New: func(ringcore.Partition) ringcore.Vnode {
		return typed.Methods{
			Credit.By(credit), Balance.By(balance), Total.By(summand), Tip.By(tip), tipped.By(takeTipped),
			Earn.By(earn), Hire.By(hire), errand.By(work), waiting.By(work),
		}
	}},
}

func open(tx *ringcore.Tx, lot Lot) (None, error) {
	if _, exists, err := lots.Get(tx, tx.Key()); exists || err != nil {
		return None{}, err
	}
	return None{}, errors.Join(lots.Put(tx, tx.Key(), lot), closing.At(tx, "close", lot.Ends, None{}))
}

// closeLot has no guard against running twice, so that a repeat would show.
func closeLot(tx *ringcore.Tx, _ None) (None, error) {
	lot, err := get(tx, None{})
	lot.Closings, lot.Late = lot.Closings+1, tx.Now().Sub(lot.Ends)
	if err == nil && lot.Seller != "" {
		err = Credit.Send(tx, lot.Seller, PaymentOf(lot.Price))
	}
	return None{}, errors.Join(err, lots.Put(tx, tx.Key(), lot))
}

func get(tx *ringcore.Tx, _ None) (Lot, error) {
	lot, _, err := lots.Get(tx, tx.Key())
	return lot, err
}

func pay(tx *ringcore.Tx, p Payout) (_ None, err error) {
	for i := 0; i < p.Count && err == nil; i++ {
		err = Credit.Send(tx, strconv.Itoa((p.First+i)%Wallets), PaymentOf(1))
	}
	return None{}, err
}

func remind(tx *ringcore.Tx, count int) (_ None, err error) {
	for i := 0; i < count && err == nil; i++ {
		err = closing.At(tx, strconv.Itoa(i), tx.Now().Add(24*time.Hour+time.Duration(i)*time.Minute), None{})
	}
	return None{}, err
}

func credit(tx *ringcore.Tx, p Payment) (Wallet, error) {
	have, err := balance(tx, None{})
	w := Wallet{Balance: have + p.Cents, Changed: tx.Now(), Last: p}
	return w, errors.Join(err, wallets.Put(tx, tx.Key(), w))
}

func balance(tx *ringcore.Tx, _ None) (int, error) {
	w, _, err := wallets.Get(tx, tx.Key())
	return w.Balance, err
}

func summand(_ None, _ []byte, r ringcore.Record) (int, bool, error) {
	w, err := wallets.Parse(r.Value)
	return w.Balance, true, err
}
