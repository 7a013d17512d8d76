package background

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Three readers share a disk for a minute, with a budget of 100.
func TestBudget(t *testing.T) {
	for name, c := range map[string]struct {
		diskIOPS, loan, want int64
		busy                 bool
	}{
		"a fast disk":            {diskIOPS: 3000, busy: true, want: 100},
		"a slow disk":            {diskIOPS: 200, want: 100},
		"a slow disk in use":     {diskIOPS: 200, busy: true, want: 40},
		"while a loan is repaid": {diskIOPS: 3000, loan: 3000, want: 50},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBudget(100)
			b.SetBusy(c.busy)
			b.Borrow(c.loan)
			lent := b.Lends()
			read := Cost{Operations: 1, Took: time.Second / time.Duration(c.diskIOPS)}
			var reads atomic.Int64
			var readers sync.WaitGroup
			for range 3 {
				readers.Go(func() {
					for began := time.Now(); time.Since(began) < time.Minute; {
						time.Sleep(read.Took)
						b.Spend(t.Context(), read)
						reads.Add(1)
					}
				})
			}
			readers.Wait()
			if got := reads.Load() / 60; got != c.want || lent != (c.loan == 0) || !b.Lends() {
				t.Errorf("%s: %d operations a second, want %d; it lends at first %t, at last %t", name, got, c.want, lent, b.Lends())
			}
		})
	}
}

// Other nodes' comparisons cost ten times the budget for an hour. Expiry must not wait nine hours for that.
func TestDebtIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(100)
		for range 3600 {
			b.Charge(Cost{Operations: 1000})
			time.Sleep(time.Second)
		}
		began := time.Now()
		b.Spend(t.Context(), Cost{Operations: 1})
		if waited := time.Since(began); waited < 10*time.Second || waited > time.Minute {
			t.Errorf("one read has waited for %v", waited)
		}
	})
}
