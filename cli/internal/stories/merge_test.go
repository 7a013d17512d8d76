package stories

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/workflow"
)

// The service "purses" keeps a balance, and a line for each change of it.
var (
	purseAdd   = typed.Command[int, none]{Service: "purses", Name: "add"}
	purseLater = typed.Command[int, none]{Service: "purses", Name: "later"} // adds by a timer, and again by a task
	pursePay   = typed.Command[string, none]{Service: "purses", Name: "pay"}
	purseGet   = typed.Query[none, string]{Service: "purses", Name: "get"}
	purseFetch = typed.Task[int, int]{Service: "purses", Name: "fetch", Then: purseAdd}
)

const purseDelay = 20 * time.Second

func purses() ringcore.Service {
	lines := typed.Map[int]{Name: "lines"}
	return typed.Service("purses",
		purseAdd.By(typed.Update(func(tx *ringcore.Tx, balance *int, n int) (none, error) {
			*balance += n
			return none{}, lines.Put(tx, fmt.Sprintf("%04d", *balance), n)
		})),
		purseLater.By(func(tx *ringcore.Tx, n int) (none, error) {
			return none{}, errors.Join(purseAdd.At(tx, fmt.Sprint(n), tx.Now().Add(purseDelay), n), purseFetch.Start(tx, n))
		}),
		purseFetch.By(func(ctx context.Context, _ typed.Run, n int) (int, error) {
			select {
			case <-time.After(purseDelay):
			case <-ctx.Done():
			}
			return n, ctx.Err()
		}),
		pursePay.By(typed.Update(func(tx *ringcore.Tx, balance *int, to string) (none, error) {
			*balance--
			return none{}, purseAdd.Send(tx, to, 1)
		})),
		purseGet.By(func(tx *ringcore.Tx, _ none) (string, error) {
			balance, _, err := typed.Records[int]{}.Get(tx, tx.Key())
			var all []int
			for _, n := range lines.Ascend(tx, "", "") {
				all = append(all, n)
			}
			return fmt.Sprint(balance, all), err
		}),
	)
}

func (s *site) wantPurse(key, want string) {
	s.t.Helper()
	if got, err := purseGet.Do(s.t.Context(), s.Node(0), key, none{}); got != want || err != nil {
		s.t.Errorf("the purse %s has %s, %v; want %s", key, got, err, want)
	}
}

func TestMergeSetsKeysBackWhole(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(_ *testing.T, s *site) {
		do(s, purseAdd, "ann", 5)
		do(s, purseLater, "only-calls", 3)
		s.ok("backup URL.full")
		s.Resize(16)
		s.start("backup URL --follow")
		do(s, purseAdd.Once("gift"), "ann", 7)
		do(s, purseLater, "ann", 100)
		do(s, purseAdd, "only-calls", 50)
		do(s, purseAdd, "new", 9)
		do(s, purseLater, "new", 2)
		s.ok("service pause purses")
		do(s, pursePay, "ann", "from-ann")
		do(s, pursePay, "new", "from-new")
		archived()

		said := s.ok("restore URL.full --service purses --merge")
		s.wantPurse("ann", "5 [5]")
		do(s, purseAdd.Once("gift"), "ann", 7) // its stored reply has gone with its effect
		s.ok("service resume purses")
		time.Sleep(2 * purseDelay)
		fromArchive := s.another()
		fromArchive.ok("restore URL")
		for _, at := range []*site{s, fromArchive} {
			at.wantPurse("ann", "12 [5 7]")
			at.wantPurse("from-ann", "0 []")
			at.wantPurse("only-calls", "6 [3 3]")
			at.wantPurse("new", "12 [9 2 2]")
			at.wantPurse("from-new", "1 [1]")
		}
		s.Must(testcluster.Mentions(said, "keys that the backup lacks: 1", `"new"`))
	})
}

func TestMergeSetsARunBackWhole(t *testing.T) {
	gift := workflow.Workflow[none, none]{Service: "gifts", Name: "gift"}
	gifts := workflow.Service("gifts", gift.By(func(w *workflow.Run, _ none) (none, error) {
		if err := w.After(5 * time.Second).Err(); err != nil {
			return none{}, err
		}
		return workflow.Call(w, purseAdd, "ann", 100).Wait()
	}))
	simulateRelease(t, 1, []ringcore.Service{purses(), gifts}, func(_ *testing.T, s *site) {
		do(s, purseAdd, "ann", 5)
		s.ok("call gifts gift first")
		s.ok("backup URL")
		time.Sleep(10 * time.Second)
		s.ok("restore URL --merge")
		time.Sleep(10 * time.Second)
		s.wantPurse("ann", "105 [5 100]")
		s.ok("workflow show gifts first", "completed")
	})
}

// The backup lacks the child, which therefore stays completed, while the purse that it has paid goes back.
func TestMergeWarnsOfAChildThatDoesNotRepeatItsCalls(t *testing.T) {
	gift := workflow.Workflow[none, none]{Service: "gifts", Name: "gift"}
	payment := workflow.Workflow[none, none]{Service: "gifts", Name: "payment"}
	onGift := func(w *workflow.Run, _ none) (none, error) {
		if err := w.After(5 * time.Second).Err(); err != nil {
			return none{}, err
		}
		return workflow.Child(w, payment, "first/payment", none{}).Wait()
	}
	onPayment := func(w *workflow.Run, _ none) (none, error) { return workflow.Call(w, purseAdd, "ann", 100).Wait() }
	gifts := workflow.Service("gifts", gift.By(onGift), payment.By(onPayment))
	simulateRelease(t, 1, []ringcore.Service{purses(), gifts}, func(_ *testing.T, s *site) {
		do(s, purseAdd, "ann", 5)
		s.ok("call gifts gift first")
		s.ok("backup URL")
		time.Sleep(10 * time.Second)
		said := s.ok("restore URL --merge")
		time.Sleep(10 * time.Second)
		s.ok("workflow show gifts first", "completed")
		s.wantPurse("ann", "5 [5]")
		s.Must(testcluster.Mentions(s.Warnings(), "first/payment", "does not repeat its calls"))
		s.Must(testcluster.Mentions(said, "first/payment", "do not send it again"))
	})
}

func TestMergeDoesNotPassForAPromotion(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(_ *testing.T, s *site) {
		do(s, purseAdd, "ann", 5)
		s.ok("backup URL")
		s.ok("restore URL --merge")
		s.exits(base.ExitRefused, "standby promote", "never been a standby")
	})
}

// Whenever the restore meets the payments, each that the payer has made arrives once.
func TestMergeUnderLoad(t *testing.T) {
	simulateRelease(t, 3, []ringcore.Service{purses()}, func(t *testing.T, s *site) {
		do(s, purseAdd, "ann", 1000)
		do(s, purseAdd, "bob", 1)
		s.ok("backup URL")
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan none)
		go func() {
			defer close(stopped)
			for ctx.Err() == nil {
				pursePay.Do(ctx, s.Node(1), "ann", "bob") // refused while the service is closed
				time.Sleep(3 * time.Millisecond)
			}
		}()
		time.Sleep(100 * time.Millisecond)
		s.ok("restore URL --service purses --merge")
		stop()
		<-stopped
		time.Sleep(10 * time.Second)
		sum := 0
		for _, key := range []string{"ann", "bob"} {
			text, err := purseGet.Do(t.Context(), s.Node(0), key, none{})
			s.Must(err)
			var balance int
			fmt.Sscan(text, &balance)
			sum += balance
		}
		if sum != 1001 {
			t.Errorf("the purses have %d, want 1001", sum)
		}
	})
}

func TestMergeIsRefusedWhileAMemberWouldMixTimes(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(_ *testing.T, s *site) {
		s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Hold = map[string]int{"restore": 1} })
		s.Settle()
		do(s, purseAdd, "ann", 5)
		s.ok("backup URL")
		do(s, purseAdd, "ann", 7)
		s.exits(base.ExitRefused, "restore URL --merge --dry-run", "purses", "upgrade")
		s.exits(base.ExitRefused, "restore URL --merge", "purses", "upgrade")
		s.ok("restore URL --merge --service kv")
		s.wantPurse("ann", "12 [5 7]")
	})
}

// The keys are not served half cleared, and any restore that finishes the merge clears the rest.
func TestInterruptedMerge(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(t *testing.T, s *site) {
		do(s, purseAdd, "ann", 5)
		s.ok("backup URL")
		do(s, purseAdd, "ann", 7)
		s.ok("service pause purses")
		do(s, pursePay, "ann", "bob")
		s.ok("service park purses --all")
		set, err := backup.Open(s.archive)
		s.Must(err)
		s.Must(s.BackupClient().BeginMerge(t.Context(), set.ID, []string{"purses"}))
		s.exits(base.ExitRefused, "call purses get ann")
		s.Put("k", "kv stays open")
		s.ok("restore URL --service purses", "sender is not known: 1")
		s.wantPurse("ann", "5 [5]")
	})
}

func TestMergeRemembersARehearsal(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(t *testing.T, a *site) {
		b := a.another()
		do(a, purseAdd, "ann", 5)
		a.ok("backup URL.full")
		a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		b.ok("standby promote --rehearse")
		b.ok("restore URL.full --merge")

		set, err := backup.Open(a.archive + ".full")
		b.Must(err)
		b.Must(b.BackupClient().BeginMerge(t.Context(), set.ID, []string{"purses"})) // a second one is interrupted
		b.exits(base.ExitUnhealthy, "cluster status", "purses", "backup "+set.ID+" is unfinished", "run the same restore again")
		b.ok("restore URL.full --merge")
		b.exits(base.ExitRefused, "standby promote --stopped --accept-loss", "has rehearsed")
		b.ok("cluster status", "rehearsal")
	})
}

func TestMergeRemembersATakeover(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{purses()}, func(_ *testing.T, a *site) {
		b := a.another()
		do(a, purseAdd, "ann", 5)
		a.ok("backup URL.full")
		stop := a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		stop()
		b.ok("standby promote --stopped --accept-loss")

		// The old primary's operator insists, and that still counts after a merge.
		a.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		a.ok("standby promote --without-archive --stopped --accept-loss")
		a.ok("restore URL.full --merge")
		a.exits(base.ExitFailed, "backup URL --follow", "belongs to another cluster")
		a.ok("kv put k 1")

		// The new one takes a demotion back, and does not mistake the old one's segments for a later takeover.
		b.ok("restore URL.full --merge")
		b.exits(base.ExitFailed, "standby demote", "see that the archiver runs")
		b.ok("standby promote URL")
		b.ok("kv put k 2")
	})
}
