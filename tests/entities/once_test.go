package entities

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

var (
	deposit  = typed.Command[int, int]{Service: service, Name: "deposit", KeepReply: 10 * time.Minute}
	withdraw = typed.Command[int, int]{Service: service, Name: "withdraw"}
	balances typed.Records[int]
)

func onDeposit(tx *ringcore.Tx, cents int) (int, error) {
	balance, _, err := balances.Get(tx, tx.Key())
	if balance += cents; err != nil || balance < 0 {
		return 0, errors.New("not covered")
	}
	return balance, balances.Put(tx, tx.Key(), balance)
}

func wallet() ringcore.Vnode {
	return typed.Methods{deposit.By(onDeposit), withdraw.By(func(tx *ringcore.Tx, cents int) (int, error) { return onDeposit(tx, -cents) })}
}

func TestIdempotencyKey(t *testing.T) {
	testcluster.Simulate(t, 1, config(1, wallet), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		client := typed.Client(c.Client(client.Config{}))
		_, err := withdraw.Once("w").Do(t.Context(), client, "ann", 3)
		c.WantError(err, "not covered")
		want(t, "the first call", do(t, c, deposit.Once("d"), "ann", 10), 10)
		want(t, "a call that had failed", do(t, c, withdraw.Once("w"), "ann", 3), 7)
		want(t, "another key", do(t, c, deposit.Once("d"), "bob", 1), 1)
		_, err = deposit.Once("d").Do(t.Context(), client, "ann", 11)
		c.WantError(err, `idempotency key "d"`, "other arguments", "an earlier request, which has run", "do not send it under a new key")
		_, err = withdraw.Once("d").Do(t.Context(), client, "ann", 10)
		c.WantError(err, "another command")

		_, body := c.Request(c.Node(0), "POST", "/v1/services/svc/deposit/ann", " 10 ", "Idempotency-Key", "d")
		want(t, "a repeat over HTTP", strings.TrimSpace(body), "10")

		time.Sleep(deposit.KeepReply - time.Second)
		want(t, "a repeat", do(t, c, deposit.Once("d"), "ann", 10), 10)
		time.Sleep(time.Second)
		awaitLive(t, c, 1, 2+2+2) // the balances, the withdrawal's reply and chore, the states of two queues
		want(t, "a repeat after KeepReply", do(t, c, deposit.Once("d"), "ann", 10), 17)
		want(t, "a repeat that is kept for longer", do(t, c, withdraw.Once("w"), "ann", 3), 7)
	})
}

// Callers repeat every call until they have had two replies, whatever fails. Each counts once.
func TestIdempotencyKeyUnderFaults(t *testing.T) {
	testenv.SlowUnderRace(t)
	eachLayout(t, wallet, func(t *testing.T, c *testcluster.Cluster, _ int) {
		caller := typed.Client(c.Client(client.Config{}))
		var stop atomic.Bool
		var calls atomic.Int64
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				for !stop.Load() {
					once := withdraw.Once(fmt.Sprint(calls.Add(1)))
					var replies []int
					for ; len(replies) < 2; time.Sleep(200 * time.Millisecond) {
						if balance, err := once.Do(t.Context(), caller, "ann", -1); err == nil {
							replies = append(replies, balance)
						}
					}
					if replies[0] != replies[1] {
						t.Errorf("the replies to one call are %v", replies)
					}
				}
			})
		}
		disturbance.RandomFaults(c, disturbance.Faults, 15*time.Second)
		stop.Store(true)
		callers.Wait()
		want(t, "the balance", do(t, c, deposit, "ann", 0), int(calls.Load()))
	})
}
