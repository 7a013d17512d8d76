package ringcoretest_test

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// An order is charged a day after it is placed, and then counted under the key "sales".
var (
	place   = typed.Command[int, none]{Service: "shop", Name: "place"}
	bill    = typed.Command[int, none]{Service: "shop", Name: "bill", Internal: true}
	charge  = typed.Task[int, int]{Service: "shop", Name: "charge", Then: charged}
	charged = typed.Command[int, none]{Service: "shop", Name: "charged", Internal: true}
	book    = typed.Command[int, none]{Service: "shop", Name: "book"}
	sales   = typed.Query[none, int]{Service: "shop", Name: "sales"}
)

// salesInMemory is the state of a shop that keeps it in the wrong place.
var salesInMemory atomic.Int64

// shop is that service, with a fake bank and perhaps a mistake.
type shop struct {
	mistake  string
	payments sync.Map // by idempotency key
	placed   atomic.Int64
	charges  atomic.Int64
}

func (s *shop) service() ringcore.Service {
	return typed.Service("shop",
		place.By(func(tx *ringcore.Tx, cents int) (none, error) {
			s.placed.Add(1)
			return none{}, bill.At(tx, "bill", tx.Now().Add(day), cents)
		}),
		bill.By(func(tx *ringcore.Tx, cents int) (none, error) { return none{}, charge.Start(tx, cents) }),
		charge.By(func(_ context.Context, run typed.Run, cents int) (int, error) {
			s.charges.Add(1)
			if s.mistake == "no ID" {
				run.ID = rand.Text()
			}
			s.payments.Store(run.ID, cents)
			return cents, nil
		}),
		charged.By(func(tx *ringcore.Tx, cents int) (none, error) { return none{}, book.Send(tx, "sales", cents) }),
		book.By(typed.Update(func(_ *ringcore.Tx, sum *int, cents int) (none, error) {
			*sum += cents
			if s.mistake == "variable" {
				*sum = int(salesInMemory.Add(int64(cents)))
			}
			return none{}, nil
		})),
		sales.By(typed.Read(func(_ *ringcore.Tx, sum int, _ none) (int, error) { return sum, nil })),
	)
}

func (s *shop) config() ringcore.Config {
	return ringcore.Config{Partitions: 8, Services: []ringcore.Service{s.service()}}
}

func (s *shop) sellOne(t *testing.T, c *ringcoretest.Cluster) {
	s.payments.Clear()
	salesInMemory.Store(0)
	caller := typed.Client(c.Client(client.Config{}))
	if _, err := place.Do(t.Context(), caller, rand.Text(), 500); err != nil {
		t.Fatal(err)
	}
	c.Skip(day)
	if sum, err := sales.Do(t.Context(), caller, "sales", none{}); sum != 500 || err != nil {
		t.Fatalf("sales of %d, %v", sum, err)
	}
	payments := 0
	for range s.payments.Range {
		payments++
	}
	if payments != 1 {
		t.Fatalf("%d payments", payments)
	}
}

func TestCrashAtEachStepPassesASoundService(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var s shop
	var trials []string
	ringcoretest.CrashAtEachStep(t, 3, s.config(), func(t *testing.T, c *ringcoretest.Cluster) {
		_, trial, _ := strings.Cut(t.Name(), "/step_")
		trials = append(trials, trial)
		before := c.Nodes()
		s.sellOne(t, c)
		if killed := !slices.Equal(before, c.Nodes()); killed != strings.HasSuffix(trial, "commit") {
			t.Errorf("a node was killed: %v", killed)
		}
		if runs := s.placed.Swap(0); (runs > 1) != (trial == "1_place_before_commit") {
			t.Errorf("place has run %d times", runs)
		}
		if runs := s.charges.Swap(0); (runs > 1) != (trial != "") {
			t.Errorf("charge has run %d times", runs)
		}
	})
	want := []string{
		"", "3_charge_twice", "1_place_before_commit", "1_place_after_commit", "2_bill_before_commit", "2_bill_after_commit",
		"4_charged_before_commit", "4_charged_after_commit", "5_book_before_commit", "5_book_after_commit",
	}
	if !slices.Equal(trials, want) {
		t.Errorf("the trials were %q", trials)
	}
}

// A node that has just started knows some timers only from its log.
func TestCrashAtEachStepOfALoneNode(t *testing.T) {
	t.Parallel()
	var s shop
	ringcoretest.CrashAtEachStep(t, 1, s.config(), s.sellOne)
}

// wantFailure runs test in a process of its own, where it must fail with the words, and without a panic.
func wantFailure(t *testing.T, test func(), words ...string) {
	t.Helper()
	t.Parallel()
	testenv.SlowUnderRace(t)
	if os.Getenv(childEnv) != "" {
		test()
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childEnv+"=1", "TMPDIR="+t.TempDir())
	report, _ := cmd.CombinedOutput() // its exit code says more
	if code := cmd.ProcessState.ExitCode(); code != 1 {
		t.Errorf("exit code %d:\n%s", code, report)
	}
	wantWords(t, string(report), words...)
}

func TestCrashAtEachStepFindsATaskThatIgnoresItsID(t *testing.T) {
	s := shop{mistake: "no ID"}
	wantFailure(t, func() { ringcoretest.CrashAtEachStep(t, 3, s.config(), s.sellOne) },
		"2 payments", `step 3 of 5, the task "charge" of service shop`, "run.ID")
}

func TestCrashAtEachStepFindsStateInAVariable(t *testing.T) {
	s := shop{mistake: "variable"}
	scenario := func(t *testing.T, c *ringcoretest.Cluster) {
		salesInMemory.Store(0)
		caller := typed.Client(c.Client(client.Config{}))
		wantOutcome(t, nil, place, caller, "o1", 500)
		wantOutcome(t, nil, book, caller, "sales", 500)
		if sum, err := sales.Do(t.Context(), caller, "sales", none{}); sum != 500 {
			t.Errorf("sales of %d, %v", sum, err)
		}
	}
	wantFailure(t, func() { ringcoretest.CrashAtEachStep(t, 3, s.config(), scenario) },
		"sales of 1000", `step 2 of 2, the command "book" of service shop for key "sales"`, "before the commit")
}

func TestCrashAtEachStepEndsAScenarioThatIsStuck(t *testing.T) {
	var s shop
	scenario := func(t *testing.T, c *ringcoretest.Cluster) {
		s.sellOne(t, c)
		if s.charges.Swap(0) > 1 {
			c.Stop(c.Node(0))
			<-t.Context().Done()
		}
	}
	wantFailure(t, func() { ringcoretest.CrashAtEachStep(t, 1, s.config(), scenario) }, "has not ended after 5m", "step 3 of 5")
}
