package lots

import (
	"context"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Shift is Count tasks that each wait for Wait.
type Shift struct {
	Count int
	Wait  time.Duration
}

// Wallets also start tasks, each of which credits its wallet with 1.
var (
	Earn = typed.Command[None, None]{Service: "wallets", Name: "earn"} // one that ends at once
	Hire = typed.Command[Shift, None]{Service: "wallets", Name: "hire"}

	errand  = typed.Task[Shift, Payment]{Service: "wallets", Name: "errand", Then: Credit}
	waiting = typed.Task[Shift, Payment]{Service: "wallets", Name: "wait", Then: Credit, AtOnce: 4000}
)

func earn(tx *ringcore.Tx, _ None) (None, error) { return None{}, errand.Start(tx, Shift{Count: 1}) }

func hire(tx *ringcore.Tx, s Shift) (_ None, err error) {
	for i := 0; i < s.Count && err == nil; i++ {
		err = waiting.Start(tx, s)
	}
	return None{}, err
}

func work(_ context.Context, _ typed.Run, s Shift) (Payment, error) {
	time.Sleep(s.Wait)
	return PaymentOf(1), nil
}
