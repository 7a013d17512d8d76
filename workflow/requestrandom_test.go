package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A treatment is what a random function does with the request that it has read.
type treatment int

const (
	replyAtOnce treatment = iota
	replyWithError
	replyInBranch // after a task
	replyLater    // with the next reply
	replyAndRestart
	restartWithoutReply
	failWithoutReply
	treatments
)

var serving = workflow.Workflow[[]treatment, int]{Service: "flows", Name: "serving", Rerun: true, Timeout: 40 * time.Second}

// onServing notes each request that it reads in the ledger. All its replies are twice their arguments.
func onServing(w *workflow.Run, plan []treatment) (int, error) {
	var postponed []workflow.Received[int, int]
	for i, next := range plan {
		r, err := addTo.Next(w).Wait()
		if err == nil {
			err = book(w, "read", r.Args)
		}
		if err != nil {
			return 0, err
		}
		switch next {
		case replyLater:
			postponed = append(postponed, r)
		case replyWithError:
			r.Reply(w, 0, errRefused)
		case replyInBranch:
			branch(w, fmt.Sprint(i), func() error {
				n, err := workflow.Do(w, double, r.Args).Wait()
				if err == nil {
					r.Reply(w, n, nil)
				}
				return err
			})
		case replyAtOnce, replyAndRestart:
			for _, r := range append(postponed, r) {
				r.Reply(w, 2*r.Args, nil)
			}
			postponed = nil
		case failWithoutReply:
			return 0, errGivenUp
		}
		if next == replyAndRestart || next == restartWithoutReply {
			return serving.Restart(plan[i+1:])
		}
	}
	return 0, nil
}

// askUntilAnswered repeats a request, and starts a run if the key has no open one. It keeps its idempotency key after a
// refusal too, since an earlier attempt whose outcome is unknown may still arrive, and find the new run.
func askUntilAnswered(ctx context.Context, on typed.Caller, key string, n int, plan []treatment) (reply int, err error) {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		reply, err = addTo.Once(fmt.Sprint(n)).Do(ctx, on, key, n)
		switch {
		case err == nil, errors.Is(err, errRefused), errors.Is(err, workflow.ErrNoReply):
			return reply, err
		case errors.Is(err, ringcore.ErrConflict), errors.Is(err, ringcore.ErrNotFound):
			_ = serving.Start(ctx, on, key, plan) // the next request shows whether some run is open
		}
	}
	return 0, fmt.Errorf("it still waits: %w", err)
}

func TestRandomRequestsAreAllAnswered(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	declared := serving
	declared.Resident, declared.StopOnCancel = r.IntN(2) == 0, r.IntN(2) == 0
	ringcoretest.Simulate(t, 3, config(declared.By(onServing), addTo), func(t *testing.T, c *ringcoretest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		on := typed.Client(c.Client(client.Config{}))
		var callers sync.WaitGroup
		replied := make([]bool, 60)
		for n := 1; n < len(replied); n++ {
			key, after, end := fmt.Sprint("job", r.IntN(3)), time.Duration(r.IntN(30_000))*time.Millisecond, r.IntN(12)
			plan := make([]treatment, 1+r.IntN(12))
			for i := range plan {
				plan[i] = treatment(r.IntN(int(treatments)))
			}
			callers.Go(func() {
				time.Sleep(after)
				switch end { // each may find no run
				case 0:
					_ = serving.Cancel(ctx, on, key)
				case 1:
					_ = serving.Kill(ctx, on, key)
				}
				reply, err := askUntilAnswered(ctx, on, key, n, plan)
				replied[n] = !errors.Is(err, workflow.ErrNoReply)
				if err == nil && reply != 2*n || err != nil && replied[n] && !errors.Is(err, errRefused) {
					t.Errorf("request %d has got %d, %v", n, reply, err)
				}
			})
		}
		c.RandomFaults(30 * time.Second)
		callers.Wait()

		s := story{c, t}
		read, err := notes.Do(ctx, c.Node(0), "read", none{})
		must(t, err)
		for n := range replied {
			if times := len(slices.DeleteFunc(slices.Clone(read), func(other int) bool { return other != n })); times > 1 || replied[n] && times == 0 {
				t.Errorf("request %d was read %d times", n, times)
			}
		}
		if !slices.Contains(replied, true) || strings.Contains(fmt.Sprint(s.Warnings()), "held") {
			t.Errorf("the requests with a reply are %v, and status warns: %q", replied, s.Warnings())
		}
	})
}
