package pressure

import (
	"testing"
	"time"
)

func TestDebtIsRepaidUpToItsCredit(t *testing.T) {
	const rate Rate = 1000
	d := Debt(3000)
	d.Repay(rate, time.Second, 0)
	if left := rate.TimeFor(d); left != 2*time.Second {
		t.Errorf("%v are left, want 2s", left)
	}
	if left := Rate(1e-20).TimeFor(d); left < time.Hour {
		t.Errorf("a rate of nearly 0 takes %v", left)
	}
	d.Repay(rate, time.Hour, time.Second/2)
	if d != -500 {
		t.Errorf("the debt is %v after a long rest, want -500", d)
	}
}
