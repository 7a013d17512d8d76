package txstate

// Traces keeps the commands of a workflow's run in one trace. The run stores the span of its start, as a traceparent
// header. The calls that its commands make are children of that span, so the trace is flat however long the run is.
type Traces interface {
	// Traceparent returns the span of the command; "" unless it is sampled.
	Traceparent() string
	// StartRunTrace returns what a new run stores; zero unless the run is traced.
	StartRunTrace(RunStart) RunTrace
	// JoinRunTrace moves the rest of a command into the trace that its run has stored.
	JoinRunTrace(RunTrace)
	// TraceRunStop records that the command's run has ended or is held.
	TraceRunStop(RunStop)
	// MuteRunTrace keeps the command's further calls out of its run's trace.
	MuteRunTrace()
}

// RunTrace is the place of a run in its trace.
type RunTrace struct {
	Span  string // as a traceparent header
	State string // as a tracestate header
	Depth uint8  // the deferred calls that have led to the run, and its restarts
}

// RunStart describes a new run.
type RunStart struct {
	Workflow string
	OwnTrace bool     // it is no part of its command's trace
	Signals  []string // the spans of those that have come before it
}

// RunStop describes a run that has ended or is held.
type RunStop struct {
	Workflow, State string
	Code, Error     string // empty if it has completed
	Failed          bool   // nobody has asked for the error
}
