package ringcoretest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func wantPending[A comparable](t *testing.T, got []ringcoretest.Pending[A], want ...ringcoretest.Pending[A]) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func wantOutcome[A, R any](t *testing.T, want error, cmd typed.Command[A, R], on typed.Caller, key string, args A) {
	t.Helper()
	if _, err := cmd.Do(t.Context(), on, key, args); !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", cmd.Name, err, want)
	}
}

func TestSandboxShowsCallsAndRunsNone(t *testing.T) {
	type call = ringcoretest.Pending[int]
	var s shop
	box := ringcoretest.NewSandbox(t, s.config())

	wantOutcome(t, nil, place, box, "o1", 1)
	box.Advance(month)
	wantOutcome(t, nil, place, box, "o1", 2)
	wantPending(t, ringcoretest.Timers(box, bill), call{Key: "o1", Args: 2, Name: "bill", Due: box.Now().Add(day)})

	wantOutcome(t, ringcore.ErrRefused, bill, box, "o1", 2)
	wantPending(t, ringcoretest.Started(box, charge))
	wantOutcome(t, nil, bill, box.Deferred(), "o2", 3)
	wantOutcome(t, nil, bill, box.Deferred(), "o1", 2)
	wantPending(t, ringcoretest.Started(box, charge), call{Key: "o1", Args: 2}, call{Key: "o2", Args: 3})

	wantOutcome(t, nil, charged, box.Deferred(), "o1", 5)
	wantOutcome(t, nil, charged, box.Deferred(), "o1", 4)
	wantPending(t, ringcoretest.Sent(box, book), call{Key: "sales", Args: 5}, call{Key: "sales", Args: 4})
	wantPending(t, ringcoretest.Timers(box, book))

	wantOutcome(t, nil, book.Once("a"), box, "sales", 7)
	wantOutcome(t, nil, book.Once("a"), box, "sales", 7)
	if sum, err := sales.Do(t.Context(), box, "sales", none{}); sum != 7 || err != nil || s.charges.Load() > 0 {
		t.Errorf("sales of %d, %v, after %d charges", sum, err, s.charges.Load())
	}
	wantOutcome(t, &ringcore.Error{Code: wire.NotSupported}, setAlarm, box, "a", time.Hour)
}

func TestSandboxHasEndUsersQuestionsAndCoverage(t *testing.T) {
	var (
		errStingy = typed.NewError("stingy", 402)
		tip       = typed.Command[int, none]{Service: "jar", Name: "tip", Public: true}
		booked    = typed.Command[typed.Answer[none], none]{Service: "jar", Name: "booked"}
		jars      = typed.Aggregate[none, int]{Service: "jar", Name: "jars", Reduce: typed.Sum[int]}
	)
	box := ringcoretest.NewSandbox(t, ringcore.Config{Services: []ringcore.Service{typed.Service("jar",
		tip.By(typed.Update(func(tx *ringcore.Tx, sum *int, cents int) (none, error) {
			*sum += cents
			err := book.Ask(tx, tx.Caller(), cents, booked, "")
			if cents < 10 {
				return none{}, errStingy
			}
			return none{}, err
		})),
		jars.By(func(none, []byte, ringcore.Record) (int, bool, error) { return 1, true, nil }),
	)}})
	wantOutcome(t, nil, tip, box.As("ann"), "bar", 50)
	wantOutcome(t, errStingy, tip, box.As("bob"), "door", 1)
	wantPending(t, ringcoretest.Sent(box, book), ringcoretest.Pending[int]{Key: "ann", Args: 50})
	if n, err := jars.Do(t.Context(), box, none{}); n != 1 || err != nil {
		t.Errorf("%d jars, %v", n, err)
	}
}

func TestSandboxLeavesOutWhatIsCancelledOrPurged(t *testing.T) {
	box := ringcoretest.NewSandbox(t, ringcore.Config{Services: []ringcore.Service{typed.Service("shop",
		charge.By(func(context.Context, typed.Run, int) (int, error) { return 0, nil }),
		charged.By(func(*ringcore.Tx, int) (none, error) { return none{}, nil }),
		place.By(func(tx *ringcore.Tx, cents int) (none, error) {
			return none{}, charge.Named("payment").Start(tx, cents)
		}),
		book.By(func(tx *ringcore.Tx, _ int) (none, error) {
			if string(tx.Key()) == "purged" {
				tx.Purge()
			} else {
				tx.Cancel("payment")
			}
			return none{}, nil
		}),
	)}})
	wantOutcome(t, nil, place, box, "kept", 1)
	for _, key := range []string{"cancelled", "purged"} {
		wantOutcome(t, nil, place, box, key, 2)
		wantOutcome(t, nil, book, box, key, 0)
	}
	wantPending(t, ringcoretest.Started(box, charge), ringcoretest.Pending[int]{Key: "kept", Args: 1, Name: "payment"})
}
