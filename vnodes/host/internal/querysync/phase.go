package querysync

import "sync/atomic"

// Phase decides who answers a query and releases its snapshot. That is the goroutine which runs it, unless another one
// interrupts it in its handler, which may never return.
//
//	preparing → inHandler → returned
//	    └───────────┴─────→ interrupted
type Phase struct{ phase atomic.Int32 }

const (
	preparing int32 = iota
	inHandler
	returned
	interrupted
)

// EnterHandler reports whether the handler is to be called. If not, the query is interrupted, and the caller answers it.
func (p *Phase) EnterHandler() bool { return p.phase.CompareAndSwap(preparing, inHandler) }

// LeaveHandler notes that the handler has returned, and reports whether the caller answers the query.
func (p *Phase) LeaveHandler() bool { return p.phase.CompareAndSwap(inHandler, returned) }

// Interrupt notes that the query is interrupted, and reports whether the caller answers it.
func (p *Phase) Interrupt() bool { return p.phase.Swap(interrupted) == inHandler }

// InHandler reports whether the handler runs, and the query is not interrupted.
func (p *Phase) InHandler() bool { return p.phase.Load() == inHandler }
