package ringcoretest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A resident function blocks at a wait, and a replay is unwound there. That difference is no nondeterminism.
func TestCrashAtEachStepAcceptsSoundResidentWorkflows(t *testing.T) {
	testenv.Slow(t)
	refund := typed.Task[int, int]{Service: "orders", Name: "refund"}
	onRefund := func(_ context.Context, _ typed.Run, n int) (int, error) { return n, nil }
	declined := errors.New("declined")
	for name, fn := range map[string]func(*workflow.Run, int) (none, error){
		"an Undo waits": func(w *workflow.Run, n int) (none, error) {
			w.Undo(func() error { return workflow.Do(w, refund, n).Err() })
			if err := w.After(time.Second).Err(); err != nil {
				return none{}, err
			}
			return none{}, declined
		},
		"it returns its panics as errors": func(w *workflow.Run, _ int) (_ none, err error) {
			defer func() {
				if why := recover(); why != nil {
					err = fmt.Errorf("panic: %v", why)
				}
			}()
			if err := w.After(time.Second).Err(); err != nil {
				return none{}, err
			}
			return none{}, declined
		},
	} {
		t.Run(name, func(t *testing.T) {
			resident := checkout
			resident.Resident = true
			orders := workflow.Service("orders", resident.By(fn), refund.By(onRefund))
			cfg := ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{orders}}
			ringcoretest.CrashAtEachStep(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				caller := typed.Client(c.Client(client.Config{}))
				ringcoretest.Eventually(t, "the run starts", func() error { return resident.Start(t.Context(), caller, "o1", 0) })
				_, err := resident.Result(t.Context(), caller, "o1")
				if err == nil || !strings.Contains(err.Error(), declined.Error()) {
					t.Errorf("the result is %v, want %v", err, declined)
				}
			})
		})
	}
}
