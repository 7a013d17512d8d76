//go:build forever

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// The outside systems are files in a folder, so that processes can share them. Each is named after its task.
const (
	systemsEnv = "FOREVER_SYSTEMS"
	downSuffix = ".down"
)

func fileOf(task string) string { return filepath.Join(os.Getenv(systemsEnv), task) }

// request takes effect even during an outage, when only its reply is lost.
func request(task string, run typed.Run, what any) error {
	f, err := os.OpenFile(fileOf(task), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	fmt.Fprintf(f, "%s %v\t%s\n", run.Key, what, run.ID)
	if _, err := os.Stat(fileOf(task) + downSuffix); err == nil {
		return errors.New("connection reset")
	}
	return nil
}

func system[A, R any](task string) func(context.Context, typed.Run, A) (R, error) {
	return func(_ context.Context, run typed.Run, args A) (zero R, _ error) {
		return zero, request(task, run, args)
	}
}

var (
	sendMail  = system[User, none]("mail")
	deliver   = system[string, none]("send")
	writeFile = system[string, none]("export")
	bank      = system[uint32, string]("charge")
)

func chargeCard(ctx context.Context, run typed.Run, cents uint32) (string, error) {
	if run.Key == "declined" {
		return "", errDeclined
	}
	return bank(ctx, run, cents)
}

var errDeclined = typed.NewError("declined", 402)

// readPage reads a list whose name is its length.
func readPage(_ context.Context, run typed.Run, p Page) (page []string, _ error) {
	length, _ := strconv.Atoi(p.List)
	for i := 0; i < length && len(page) < 5000; i++ {
		if address := fmt.Sprintf("reader-%06d@newsletter.example.com", i); address > p.After {
			page = append(page, address)
		}
	}
	return page, request("readers", run, p)
}

func config() ringcore.Config {
	orders := workflow.Service("orders", checkout.By(onCheckout), approve, charge.By(chargeCard), refund.By(system[none, none]("refund")))
	return ringcore.Config{Services: append(services, orders, stock, mailing, reports), Partitions: 8, WithoutKV: true}
}

// work is a run that depends on one system.
type work struct {
	start   func(context.Context, typed.Caller) error
	result  func(context.Context, typed.Caller) error
	effects int // at least
}

func order(key string, want error) work {
	start := func(ctx context.Context, on typed.Caller) error {
		_, err := add.Do(ctx, on, "lamp", 1)
		return errors.Join(err, checkout.Start(ctx, on, key, Order{"lamp", 1, 900}), approve.Send(ctx, on, key, none{}))
	}
	return work{start, endsWith(checkout, key, "", want), 1}
}

func issue(length, effects int) work {
	list := strconv.Itoa(length)
	start := func(ctx context.Context, on typed.Caller) error { return newsletter.Start(ctx, on, list, list) }
	return work{start, endsWith(newsletter, list, length, nil), effects}
}

func newUser() work {
	start := func(ctx context.Context, on typed.Caller) error {
		return errors.Join(signup.Start(ctx, on, "ann", User{"ann@example.com"}), confirm.Send(ctx, on, "ann", none{}))
	}
	return work{start, endsWith(signup, "ann", "confirmed", nil), 1}
}

func endsWith[A any, R comparable](f workflow.Workflow[A, R], key string, want R, wantErr error) func(context.Context, typed.Caller) error {
	return func(ctx context.Context, on typed.Caller) error {
		if got, err := f.Result(ctx, on, key); got != want || !errors.Is(err, wantErr) {
			return fmt.Errorf("%s has ended with %v, %v", key, got, err)
		}
		return nil
	}
}

func (w work) wantDone(t *testing.T, on typed.Caller, task string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute)
	defer cancel()
	must(t, w.result(ctx, on))
	requests, err := os.ReadFile(fileOf(task))
	must(t, err)
	ids := make(map[string]string)
	for line := range strings.Lines(string(requests)) {
		effect, id, _ := strings.Cut(line, "\t")
		if earlier, repeated := ids[effect]; repeated && earlier != id {
			t.Fatalf("%s of %s has two IDs", task, effect)
		}
		ids[effect] = id
	}
	if len(ids) < w.effects {
		t.Errorf("%s has had %d effects, want %d", task, len(ids), w.effects)
	}
	t.Logf("%s: %d effects in %d tries", task, len(ids), bytes.Count(requests, []byte("\n")))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
