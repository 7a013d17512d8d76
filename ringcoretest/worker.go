package ringcoretest

import (
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// Worker is a process that runs tasks for a simulated cluster. See [Cluster.Worker].
type Worker struct {
	_     [0]func() // not comparable
	inner *testcluster.Worker
}

// Worker runs worker.Run on a simulated machine of its own, until the test ends. It needs [Simulate], and fails the test
// if worker.Run returns an error.
//
// cfg may be empty. The Name then is w1, w2 and so on, and without Endpoints the worker reaches whichever nodes are
// running. HTTPClient is ignored, since the worker must use the simulated network.
//
// [Cluster.RandomFaults] and [CrashAtEachStep] inject faults into workers too. [Cluster.Skip] waits for their tries, as for
// those on nodes, but not for tasks that no worker asks for.
func (c *Cluster) Worker(cfg worker.Config, methods ...typed.Method) *Worker {
	c.t.Helper()
	return &Worker{inner: simworker.Start(c.machines("Worker"), cfg, methods...)}
}

// Name returns the name by which the nodes know the worker.
func (w *Worker) Name() string { return w.inner.Name() }

// Kill simulates a power failure of the worker. The nodes give its tries up 30 seconds later. A goroutine cannot be
// killed, so the contexts of its functions are cancelled instead, and no node learns what they return.
func (w *Worker) Kill() { w.inner.Kill() }

// Stop stops the worker gracefully, as the end of the context of worker.Run does, and waits for that.
func (w *Worker) Stop() { w.inner.Stop() }

// Restart starts the worker again. If it is still running, it is stopped first.
func (w *Worker) Restart() { w.inner.Restart() }

// Isolate disconnects the worker from all nodes, until [Cluster.Heal].
func (w *Worker) Isolate() { w.inner.Isolate() }
