package typed_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestStatusNamesARecordOutsideItsPartition(t *testing.T) {
	t.Parallel()
	all := actions{
		"ann":  func(tx *ringcore.Tx) error { return guests.Put(tx, []byte("bob"), guest{}) },
		"carl": func(tx *ringcore.Tx) error { return visit(tx, count) },
	}
	ringcoretest.Simulate(t, 1, hotel(hotelMethods(all)), func(t *testing.T, c *ringcoretest.Cluster) {
		must(act.Do(t.Context(), c.Node(0), "carl", struct{}{}))
		if got := warnings(t, c); len(got) > 0 {
			t.Errorf("after a write to the command's own key: %q", got)
		}
		must(act.Do(t.Context(), c.Node(0), "ann", struct{}{}))
		wantWarning(t, c, "service hotel", `"ann"`, `"bob"`, "Placer")
		if got := c.Warnings(); len(got) != 1 || !hasAll(got[0], `"ann"`, `"bob"`) {
			t.Errorf("the simulator has the warnings %q", got)
		}
	})
}

func TestListingNamesTheFaultOfItsMethod(t *testing.T) {
	t.Parallel()
	broken := typed.Cover[struct{}, int]{Service: "hotel", Name: "broken"}
	missing := typed.Cover[struct{}, int]{Service: "hotel", Name: "missing"}
	methods := append(hotelMethods(nil), broken.By(func(struct{}, []byte, ringcore.Record) (int, bool, error) { panic("no stays") }))
	ringcoretest.Simulate(t, 1, hotel(methods), func(t *testing.T, c *ringcoretest.Cluster) {
		must(plant.Do(t.Context(), c.Node(0), "ann", `{}`))
		if _, err := broken.All(t.Context(), c.Node(0), struct{}{}); err == nil || !hasAll(err.Error(), `"ann"`, "no stays") {
			t.Errorf("a method that panics: %v", err)
		}
		if _, err := missing.All(t.Context(), c.Node(0), struct{}{}); err == nil || !hasAll(err.Error(), "there is no coverage query") {
			t.Errorf("a method that no node has: %v", err)
		}
	})
}

func TestTwoMethodsWithOneNameAreRefused(t *testing.T) {
	task := typed.Task[int, int]{Service: "bank", Name: "pay"}.By(func(context.Context, typed.Run, int) (int, error) { return 0, nil })
	for want, methods := range map[string]typed.Methods{
		`command "pay"`: {pay.By(onPay), balance.By(onBalance), pay.By(onPay)},
		`task "pay"`:    {pay.By(onPay), task, task},
	} {
		cfg := with(ringcore.Service{Name: "bank", New: func(ringcore.Partition) ringcore.Vnode { return methods }})
		cfg.Name, cfg.Dir, cfg.Storage, cfg.Addr, cfg.HTTPAddr, cfg.RESPAddr = "n1", t.TempDir(), "memory", "127.0.0.1:0", "off", "off"
		cfg.Logger = slog.New(slog.DiscardHandler)
		n, err := ringcore.Open(t.Context(), cfg)
		if err == nil {
			n.Close()
		}
		if err == nil || !hasAll(err.Error(), "bank", want) {
			t.Errorf("got %v, want a refusal that names the %s", err, want)
		}
	}
}

func TestOversizedOutcomeReachesElse(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	then := typed.Command[string, bool]{Service: "hotel", Name: "then"}
	otherwise := typed.Command[typed.Failure, bool]{Service: "hotel", Name: "else"}
	task := typed.Task[string, string]{Service: "hotel", Name: "task", Then: then, Else: otherwise}
	args := map[string]string{"result": "x", "error": "x", "arguments": strings.Repeat("x", mib-100)}
	start := func(tx *ringcore.Tx) error { return task.Start(tx, args[string(tx.Key())]) }
	methods := append(hotelMethods(actions{"result": start, "error": start, "arguments": start}),
		task.By(func(_ context.Context, run typed.Run, _ string) (string, error) {
			switch run.Key {
			case "result":
				return strings.Repeat("x", mib+1), nil
			case "error":
				return "", typed.Permanent(errors.New("declined" + strings.Repeat("x", mib)))
			}
			return "", typed.Permanent(errors.New("declined"))
		}),
		otherwise.By(func(tx *ringcore.Tx, f typed.Failure) (bool, error) {
			got, err := task.Args(f)
			if got == args[string(tx.Key())] {
				tx.Put(tx.Key(), []byte(f.Error))
			}
			return true, err
		}))
	ringcoretest.Simulate(t, 1, hotel(methods), func(t *testing.T, c *ringcoretest.Cluster) {
		for key, want := range map[string]string{"result": "result has", "error": "declined", "arguments": "declined"} {
			must(act.Do(t.Context(), c.Node(0), key, struct{}{}))
			time.Sleep(time.Second)
			if got := must(inspect.Do(t.Context(), c.Node(0), key, struct{}{}))[0]; !hasAll(got, want) {
				t.Errorf("large %s: Else got %.80q, want %q", key, got, want)
			}
		}
	})
}
