package typed_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/typed"
)

type next = func(context.Context) error

var printing = typed.Task[int, string]{Service: "shop", Name: "print", Then: label}

// runPrinting runs one try of printing, under a name of it.
func runPrinting(ctx context.Context, name string, work next, arounds ...typed.Method) (then []byte, err error) {
	task := printing.By(func(ctx context.Context, _ typed.Run, _ int) (string, error) { return "printed", work(ctx) })
	body := must(typed.Command[int, bool]{Name: name}.Call("", 1)).Body
	return methodsOf(shop(append(arounds, task.Formerly("stamp"))...)).RunTask(ctx, typed.Run{Key: "k"}, body)
}

func around(fn func(context.Context, next) error) typed.Method {
	return typed.Around(func(ctx context.Context, _ typed.Run, _ string, next next) error { return fn(ctx, next) })
}

func TestAroundsNestInTheirOrder(t *testing.T) {
	type depth struct{}
	var events []string
	layer := func(name string) typed.Method {
		return typed.Around(func(ctx context.Context, run typed.Run, task string, next next) error {
			events = append(events, fmt.Sprint(name, " ", task, " ", run.Key))
			defer func() { events = append(events, name+" ends") }()
			return next(context.WithValue(ctx, depth{}, name))
		})
	}
	work := func(ctx context.Context) error {
		events = append(events, fmt.Sprint("works within ", ctx.Value(depth{})))
		return nil
	}
	then, err := runPrinting(t.Context(), "stamp", work, layer("outer"), layer("inner"))
	if err != nil || !slices.Equal(then, must(label.Call("", "printed")).Body) {
		t.Errorf("got %q, %v", then, err)
	}
	if want := []string{"outer print k", "inner print k", "works within inner", "inner ends", "outer ends"}; !slices.Equal(events, want) {
		t.Errorf("got %q, want %q", events, want)
	}
	if err := methodsOf(shop(layer("outer"), layer("inner"))).CheckMethods(); err != nil {
		t.Error(err)
	}
	if err := methodsOf(shop(typed.Around(nil))).CheckMethods(); err == nil {
		t.Error("a nil function is accepted")
	}
}

func TestAroundThatIsAppendedToAServiceRuns(t *testing.T) {
	task := printing.By(func(context.Context, typed.Run, int) (string, error) { return "printed", nil })
	errRefused := errors.New("refused")
	methods := append(methodsOf(shop(task)), around(func(context.Context, next) error { return errRefused }))
	body := must(typed.Command[int, bool]{Name: printing.Name}.Call("", 1)).Body
	if _, err := methods.RunTask(t.Context(), typed.Run{Key: "k"}, body); !errors.Is(err, errRefused) {
		t.Errorf("got %v, want the error of the Around", err)
	}
}

func TestAroundCannotMakeUpASuccess(t *testing.T) {
	errJam := errors.New("paper jam")
	errOwn := errors.New("own error")
	succeeds := func(context.Context) error { return nil }
	fails := func(context.Context) error { return errJam }
	panics := func(context.Context) error { panic("no ink") }
	ignores := func(times int) func(context.Context, next) error {
		return func(ctx context.Context, next next) error {
			defer func() { recover() }()
			for range times {
				next(ctx)
			}
			return nil
		}
	}
	for name, c := range map[string]struct {
		around func(context.Context, next) error
		work   next
		runs   int
		says   string
		is     error
	}{
		"no call":               {ignores(0), succeeds, 0, "without calling next", nil},
		"a hidden error":        {ignores(1), fails, 1, "must return the error of next", errJam},
		"a hidden panic":        {ignores(1), panics, 1, "panicked", nil},
		"twice":                 {ignores(2), succeeds, 1, "twice", nil},
		"twice after an error":  {ignores(2), fails, 1, "twice", errJam},
		"an error instead":      {func(context.Context, next) error { return errOwn }, succeeds, 0, "own error", errOwn},
		"an error after a call": {func(ctx context.Context, next next) error { return errors.Join(next(ctx), errOwn) }, succeeds, 1, "own error", errOwn},
	} {
		runs := 0
		counted := func(ctx context.Context) error {
			runs++
			return c.work(ctx)
		}
		then, err := runPrinting(t.Context(), "print", counted, around(c.around))
		if then != nil || err == nil || !hasAll(err.Error(), c.says) || c.is != nil && !errors.Is(err, c.is) || runs != c.runs {
			t.Errorf("%s: got %q, %v after %d runs", name, then, err, runs)
		}
	}
}

func TestTaskDoesNotOutlastItsAround(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		runs := 0
		slow := func(context.Context) error {
			time.Sleep(time.Minute)
			runs++
			return nil
		}
		impatient := around(func(ctx context.Context, next next) error {
			go next(ctx)
			time.Sleep(time.Second)
			return context.DeadlineExceeded
		})
		if _, err := runPrinting(t.Context(), "print", slow, impatient); err == nil || runs != 1 {
			t.Errorf("the try has ended with %v, and its function has returned %d times", err, runs)
		}

		var kept next
		runPrinting(t.Context(), "print", slow, around(func(_ context.Context, next next) error {
			kept = next
			return nil
		}))
		if err := kept(t.Context()); err == nil || runs != 1 {
			t.Errorf("a late call returns %v, after %d runs", err, runs)
		}
	})
}
