package handoff_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// A throttled transfer reports what has arrived, and each chunk shows that it is not stuck.
func TestProgressCountsWhatHasArrived(t *testing.T) {
	const p, records = 1, 150 // in fewer chunks than the sender's window
	for _, step := range []ring.Step{hosttest.Move(p, 0, 1, 2), hosttest.Add(p, 1, 2)} {
		hosttest.Subtest(t, string(step.Kind), func(t *testing.T) {
			var limit atomic.Int64
			limit.Store(1) // only the first chunk passes
			w := hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
				n.Services = []vnodes.Service{hosttest.Service("kv", 2)}
				n.Tune = func(c *env.Config) {
					c.ChunkBytes, c.Rates = 1<<10, func() (in, out int64) { return limit.Load(), 0 }
				}
			})
			w.Node(1).Fill(p, records)
			s := w.Begin(step)
			await := func(what string, ok func(transfer.Progress) bool) (got transfer.Progress) {
				w.Until(what, func() bool {
					for _, got = range append(w.Node(1).Host.Load().Progress(), w.Node(2).Host.Load().Progress()...) {
						if got.Session.ID == s.ID {
							return ok(got)
						}
					}
					return false
				})
				return got
			}
			first := await("the throttle holds", func(x transfer.Progress) bool { return x.Records > 0 && x.Still > 100*time.Millisecond })
			if first.Records > records/5 {
				t.Fatalf("one chunk has arrived, and progress is %d of %d records", first.Records, records)
			}
			raised := time.Now()
			limit.Store(1 << 10)
			if next := await("more arrives", func(x transfer.Progress) bool { return x.Records > first.Records && x.Still < time.Since(raised) }); next.Phase != first.Phase {
				t.Errorf("the transfer looked stuck until phase %q", next.Phase)
			}
			limit.Store(0)
			w.Committed(s)
		})
	}
}
