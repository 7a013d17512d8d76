package typed_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// Of two messages or timers with one idempotency key, one runs. A third without a key marks the end.
func TestOnceInMessagesAndTimers(t *testing.T) {
	t.Parallel()
	order := typed.Command[int, bool]{Service: "bank", Name: "order"}
	steps := []struct {
		typed.Command[deposit, account]
		deposit
	}{{pay.Once("o"), deposit{1}}, {pay.Once("o"), deposit{1}}, {pay, deposit{100}}}
	service := bank()
	service.New = func(ringcore.Partition) ringcore.Vnode {
		return typed.Methods{pay.By(onPay), balance.By(onBalance), order.By(func(tx *ringcore.Tx, i int) (bool, error) {
			s := steps[i]
			if err := s.Send(tx, "by message", s.deposit); err != nil {
				return false, err
			}
			return true, s.At(tx, "abc"[i:], tx.Now().Add(time.Duration(i+1)*time.Second), s.deposit)
		})}
	}
	ringcoretest.Simulate(t, 1, with(service), func(t *testing.T, c *ringcoretest.Cluster) {
		for i := range steps {
			must(order.Do(t.Context(), c.Node(0), "by timer", i))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, key := range []string{"by message", "by timer"} {
			var got account
			for got = range balance.Follow(ctx, c.Node(0), key, struct{}{}) {
				if got.Balance >= 100 {
					break
				}
			}
			if got.Balance != 101 {
				t.Errorf("%s: the balance is %d, want 101", key, got.Balance)
			}
		}
	})
}

func TestOnceInThen(t *testing.T) {
	task := typed.Task[deposit, deposit]{Service: "bank", Name: "pay", Then: pay.Once("o")}
	methods := typed.Methods{task.By(func(_ context.Context, _ typed.Run, d deposit) (deposit, error) { return d, nil })}
	got := must(methods.RunTask(t.Context(), typed.Run{}, must(pay.Call("", deposit{1})).Body))
	if want := must(pay.Once("o").Call("", deposit{1})).Body; !bytes.Equal(got, want) {
		t.Errorf("Then is %q, want %q", got, want)
	}
}
