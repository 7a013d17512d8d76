package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
)

// A prompt request runs on the connection's reader goroutine, which saves waking the
// worker. It does so only if the worker is idle and its inbox empty, which keeps requests
// in order, and only if it will not wait for a file, for memtable room or for the clock, and
// probably not for a read of the disk.

// PromptSize is the most bytes that a prompt request brings: copying more takes long.
const PromptSize = 32 << 10

// runNow runs r here and now if it is prompt and nothing stands in its way.
func (v *Vnode) runNow(r *wire.Request) bool {
	return !v.env.Config.Off.Has(fastpath.PromptCommands) && v.inbox.Outstanding() == 0 && v.promptly(r) && v.TryTurn(func(v Turn) { v.handle(r) })
}

// TryTurn runs fn in the worker's place, if the worker is idle.
func (v *Vnode) TryTurn(fn func(Turn)) bool {
	if v.Service.Invalidates && !v.Service.Quick { // only the worker can abandon an Invalidate
		return false
	}
	return v.inbox.BorrowTurn(Turn{v}, fn)
}

// WritesPromptly reports whether a write would wait neither for a file nor for memory.
func (v *Vnode) WritesPromptly() bool {
	return v.Store.IsOpen() && v.begun.Load() && (v.env.Disk == nil || v.env.Disk.HasHeadroom())
}

// promptly reports whether r is prompt and would not have to wait.
func (v *Vnode) promptly(r *wire.Request) bool {
	if v.Service.Prompt == nil && r.Op != wire.OpConsensus || v.ID.Fallback != "" || len(r.Effect)+len(r.Call.Body) > PromptSize {
		return false
	}
	if !v.WritesPromptly() || (r.Exact || r.Op == wire.OpConsensus) && v.Log() == nil {
		return false
	}
	if r.Op != wire.OpConsensus && v.env.Disk != nil && v.env.Disk.ReadsWait() { // the others may read what they replace
		return false
	}
	switch r.Op {
	case wire.OpEffect, wire.OpConsensus:
		return true
	case wire.OpCommand:
		if forCalls(r) || v.isBatch(r.Call.Body) {
			return false
		}
		if r.Call.Flags&wire.CallBatch != 0 {
			return true
		}
		return r.Call.Flags&wire.CallRestore == 0 && v.Service.Promptly(r.Call.Body) && (r.Exact || v.env.Stamps.Prompt())
	}
	return false
}
