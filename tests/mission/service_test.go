package mission

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type account struct{ Cents int }

var (
	deposit = typed.Command[int, int]{Service: "bank", Name: "deposit"}
	pay     = workflow.Workflow[int, int]{Service: "payments", Name: "pay"}
	approve = workflow.Signal[string]{Service: "payments", Name: "approve"}
)

func onDeposit(_ *ringcore.Tx, a *account, cents int) (int, error) {
	a.Cents += cents
	return a.Cents, nil
}

// onPay takes money from the buyer, and gives it to the seller whom the approval names.
func onPay(w *workflow.Run, cents int) (int, error) {
	if err := workflow.Call(w, deposit, "buyer", -cents).Err(); err != nil {
		return 0, err
	}
	seller, err := approve.Next(w).Wait()
	if err != nil {
		return 0, err
	}
	return workflow.Call(w, deposit, seller, cents).Wait()
}

func bankWith(others ...ringcore.Service) ringcore.Config {
	bank := typed.Service("bank", deposit.By(typed.Update(onDeposit)))
	return ringcore.Config{Services: append(others, bank), Partitions: 8, WithoutKV: true}
}

func wantDeposit(t *testing.T, on typed.Caller, key string, cents, balance int) {
	t.Helper()
	got, err := deposit.Do(t.Context(), on, key, cents)
	must(t, err)
	want(t, "the balance of "+key, got, balance)
}

// depositEverywhere adds a cent to accounts all over the ring.
func depositEverywhere(t *testing.T, on typed.Caller, balance int) {
	t.Helper()
	for i := range 24 {
		wantDeposit(t, on, fmt.Sprint("account", i), 1, balance)
	}
}

func TestKillLosesNothing(t *testing.T) {
	ringcoretest.Simulate(t, 3, bankWith(), func(t *testing.T, c *ringcoretest.Cluster) {
		depositEverywhere(t, c.Node(0), 1)
		leader := c.Leader("bank", "account0")
		c.Kill(leader)
		killed := time.Now()
		wantDeposit(t, c.Node(0), "account0", 0, 1)
		if took := time.Since(killed); took > 2*time.Second {
			t.Errorf("the key was served again after %v", took)
		}
		depositEverywhere(t, c.Node(0), 2)
		depositEverywhere(t, c.Restart(leader), 3)
	})
}

// With one replica, a balance can reach its new node only by handoff.
func TestHandoffUnderWrites(t *testing.T) {
	cfg := bankWith()
	cfg.Replicas = 1
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		depositEverywhere(t, on, 1)
		deposits := 0
		stop := c.Repeat(10*time.Millisecond, func() {
			deposits++
			got, err := deposit.Do(t.Context(), on, "busy", 1)
			if err != nil || got != deposits {
				t.Errorf("deposit %d: the balance is %d, %v", deposits, got, err)
			}
		})
		c.Join()
		c.Settle()
		c.Leave(c.Leader("bank", "busy"))
		stop()
		wantDeposit(t, on, "busy", 0, deposits)
		depositEverywhere(t, on, 2)
	})
}

func TestWorkflowOutlivesItsNode(t *testing.T) {
	cfg := bankWith(workflow.Service("payments", pay.By(onPay), approve))
	ringcoretest.Simulate(t, 3, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		must(t, pay.Start(t.Context(), c.Node(0), "order", 900))
		c.Kill(c.Leader("payments", "order"))
		must(t, approve.Send(t.Context(), c.Node(0), "order", "seller"))
		paid, err := pay.Result(t.Context(), c.Node(0), "order")
		must(t, err)
		want(t, "the result", paid, 900)
		wantDeposit(t, c.Node(0), "buyer", 0, -900)
		wantDeposit(t, c.Node(0), "seller", 0, 900)
	})
}

func TestBackupRestoresALostCluster(t *testing.T) {
	ringcoretest.Simulate(t, 3, bankWith(), func(t *testing.T, c *ringcoretest.Cluster) {
		depositEverywhere(t, c.Node(0), 1)
		backup := c.Backup()
		depositEverywhere(t, c.Node(0), 2)
		c.Restore(backup)
		depositEverywhere(t, c.Node(0), 2)
	})
}
