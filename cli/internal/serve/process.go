package serve

import (
	"context"
	"log/slog"
	"math"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	gometrics "runtime/metrics"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/writebuffer"
)

// What a signal does:
//
//	INT, TERM       every command ends in order; a second one, later than an echo of the first, ends it at once
//	HUP             a node that was started from a terminal stops, as with TERM: the terminal is gone. Any other
//	                goes on: those who rotate logs and reload settings mean something that it does not need
//	USR1, USR2      a node goes on
//	PIPE, XFSZ      a node goes on: what it writes fails, the line of a log that nobody reads, or a file
//	QUIT            the process ends and says what each goroutine was doing, for those who look for a fault
//
// Commands that are no node do with the others what the system does: `ringcore kv keys | head` ends in silence.

// echo is how long a signal may come twice: from a terminal and a program that passes it on,
// from a service's stop command and the service manager.
const echo = time.Second

// UntilStopped ends when the process is asked to stop.
func UntilStopped() context.Context {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, func() {
		time.Sleep(echo)
		stop()
	})
	return ctx
}

// standing makes the process take signals as a node does, until done is called. The
// context ends with ctx, or when the terminal that the node was started from is gone.
func (a *app) standing(ctx context.Context, log *slog.Logger) (_ context.Context, done func()) {
	ctx, stop := context.WithCancel(ctx)
	signal.Ignore(failedWrites...)
	got := make(chan os.Signal, 1)
	notice := noticed
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
		notice = append([]os.Signal{syscall.SIGHUP}, noticed...)
	}
	if len(notice) > 0 { // of none, all would be told
		signal.Notify(got, notice...)
	}
	hangsUp := base.IsTerminal(a.In) || base.IsTerminal(a.Out) || base.IsTerminal(a.Err)
	var told sync.WaitGroup
	told.Go(func() {
		for {
			select {
			case s := <-got:
				if s == syscall.SIGHUP && hangsUp {
					log.Info("the terminal is gone: stopping")
					stop()
					continue
				}
				log.Info("the signal changes nothing: settings are read at the start, and the log goes to standard error", "signal", s.String())
			case <-ctx.Done():
				return
			}
		}
	})
	return ctx, func() {
		stop()
		told.Wait()
		signal.Stop(got)
		signal.Reset(failedWrites...)
	}
}

// heapRoom is how many bytes a node may allocate between two garbage collections, or as
// many as its heap holds if that is more. Most of what a node keeps lies outside its heap,
// which holds some ten million bytes: Go, left alone, collects each time that it has
// doubled, eight times a second under load, and that took a seventh of a node's CPU.
const heapRoom = 64 << 20

// minHeap is the runtime's minimum heap size.
const minHeap = 4 << 20

// roomyHeap is told of the end of each garbage collection, and says when the next is due.
type roomyHeap struct {
	was      int // percent, before
	wasLimit int64

	mu      sync.Mutex
	percent int
	over    bool
}

// collection is what each garbage collection finds unused.
type collection struct{ _ [64]byte }

// giveHeapRoom begins to keep heapRoom, unless who started this process has decided
// otherwise. The heap is the process's: one node has it to itself.
func giveHeapRoom(getenv func(string) string, off fastpath.Off, writeBuffer int64) (end func()) {
	if getenv("GOGC") != "" || getenv("GOMEMLIMIT") != "" {
		return leaveRoomForTables(writeBuffer)
	}
	h := &roomyHeap{was: debug.SetGCPercent(100), percent: 100}
	memory.Dedicate()
	allowed := memory.Allowed() // Go does not know of a container's limit
	shares := writebuffer.Shares(writeBuffer, allowed)
	h.wasLimit = debug.SetMemoryLimit(shares.Heap(allowed))
	if shares.Ample() && !off.Has(fastpath.HugePages) {
		// Go has no setting for this. It reuses the addresses of an allocation once that is collected.
		system.AdviseHugePages(make([]byte, 2*heapRoom))
		runtime.GC()
	}
	h.collected()
	return h.end
}

// leaveRoomForTables takes the memtables out of the limit that GOMEMLIMIT has set, if any. They lie outside the heap,
// and a busy heap grows up to its limit.
func leaveRoomForTables(writeBuffer int64) (end func()) {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		return func() {}
	}
	tables := writebuffer.Shares(writeBuffer, memory.Allowed()).Tables // Allowed reads the limit once: before it is lowered
	debug.SetMemoryLimit(max(limit-tables, limit/2))
	return func() { debug.SetMemoryLimit(limit) }
}

func (h *roomyHeap) collected() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.over {
		return
	}
	live := []gometrics.Sample{{Name: "/gc/heap/live:bytes"}}
	gometrics.Read(live)
	percent := max(100, int(100*heapRoom/max(live[0].Value.Uint64(), minHeap)))
	if 8*max(percent-h.percent, h.percent-percent) > h.percent { // else it is not worth stopping all for
		h.percent = percent
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(&collection{}, (*roomyHeap).collected, h)
}

func (h *roomyHeap) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.over = true
	debug.SetGCPercent(h.was)
	debug.SetMemoryLimit(h.wasLimit)
}
