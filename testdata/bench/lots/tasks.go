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

	errand  = typed.Task[time.Duration, int]{Service: "wallets", Name: "errand", Then: Credit}
	waiting = typed.Task[time.Duration, int]{Service: "wallets", Name: "wait", Then: Credit, AtOnce: 4000}
)

func earn(tx *ringcore.Tx, _ None) (None, error) { return None{}, errand.Start(tx, 0) }

func hire(tx *ringcore.Tx, s Shift) (_ None, err error) {
	for i := 0; i < s.Count && err == nil; i++ {
		err = waiting.Start(tx, s.Wait)
	}
	return None{}, err
}

func work(_ context.Context, _ typed.Run, wait time.Duration) (int, error) {
	time.Sleep(wait)
	return 1, nil
}
