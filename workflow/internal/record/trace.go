package record

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/typed"
)

// maxSignalLinks is how many of the signals that have come before a run its first span links to.
const maxSignalLinks = 32

// StartTrace precedes the first call that a new run makes. With own the run is no part of its command's trace.
func (r Run) StartTrace(own bool) {
	start := txstate.RunStart{Workflow: r.Header.Workflow, OwnTrace: own}
	mayBeTraced := own || hostOf(r.Tx).Traceparent() != ""
	if mayBeTraced && r.Store.MayHave(StoredSignals) {
		start.Signals = tracesOfSignals(r.Tx)
	}
	started := hostOf(r.Tx).StartRunTrace(start)
	r.Header.Trace = started.Span
	r.Header.TraceState = started.State
	r.Header.TraceDepth = started.Depth
}

// TraceRestart counts a Restart, so that a run which never ends does not extend one trace for ever.
func (r Run) TraceRestart() {
	if r.Header.Trace == "" {
		return
	}
	r.Header.TraceDepth++
	if r.Header.TraceDepth >= calltrace.MaxRunDepth {
		r.StartTrace(true)
	}
}

func tracesOfSignals(tx *ringcore.Tx) (traces []string) {
	for _, unread := range UnreadSignals.Ascend(tx, "", "") {
		traces = append(traces, unread.Trace)
		if len(traces) == maxSignalLinks {
			break
		}
	}
	return traces
}

// JoinTrace moves the rest of the command into the run's trace, if it has one. It does nothing in a query.
func (r Run) JoinTrace() {
	if r.Header.Trace != "" && txstate.Of(r.Tx).Writer != nil {
		hostOf(r.Tx).JoinRunTrace(txstate.RunTrace{Span: r.Header.Trace, State: r.Header.TraceState, Depth: r.Header.TraceDepth})
	}
}

// MuteTrace precedes a timer for housekeeping, which would stretch the run's trace by days or for ever.
func (r Run) MuteTrace() {
	if r.Header.Trace != "" {
		hostOf(r.Tx).MuteRunTrace()
	}
}

// TraceStop records the state in which the run has just ended or been held. problem is nil if it has completed.
func (r Run) TraceStop(problem *typed.Problem) {
	h := r.Header
	if h.Trace == "" {
		return
	}
	stop := txstate.RunStop{Workflow: h.Workflow, State: string(h.State), Failed: h.State == Failed || h.State == Held}
	if problem != nil {
		stop.Code = problem.Code
		stop.Error = problem.Error()
	}
	hostOf(r.Tx).TraceRunStop(stop)
}
