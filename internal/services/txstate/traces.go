package txstate

// Traces keeps the commands of a workflow's run in one trace. The run stores the span of its start, as a traceparent
// header. The calls that its commands make are children of that span, so the trace is flat however long the run is.
type Traces interface {
	// Traceparent returns the span of the command; "" unless it is traced.
	Traceparent() string
	// StartRunTrace returns the span for a new run to store; "" unless the run is traced.
	StartRunTrace(RunStart) string
	// JoinRunTrace moves the rest of a command into the trace that its run has stored. It does nothing in a query.
	JoinRunTrace(traceparent string)
	// TraceRunStop records that the command's run has ended or is held. The command's further calls are not traced.
	TraceRunStop(RunStop)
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
