// Package work is the HTTP protocol between workers and nodes: the bodies of the three routes, their limits, and the
// times on which both sides must agree. A worker is a process without data that runs the functions of tasks.
//
//	POST /v1/work/{service}/poll      Poll    → Assignment, or 204
//	POST /v1/work/{service}/report    Reports → Rulings
//	POST /v1/work/{service}/command   Command → Receipt
//
// Package worker is the client, and package exchange the server. The package does no I/O.
package work

import (
	"context"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Capability says that all members hand tries to workers, read the queue of a task, and know the role worker.
const Capability = "task-workers"

// TimeoutCapability says that all members obey the WorkerTimeout in a claim, take the success of a try that was given up, and
// pass requests about workers around a broken link.
const TimeoutCapability = "worker-timeout"

// ErrNoCapability refuses what needs Capability.
var ErrNoCapability error = wire.Errorf(wire.NotSupported, "workers and their queues need the capability %s: "+
	"upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", Capability)

// Mount begins the paths of the routes.
const Mount = "/v1/work/"

// The times of the protocol.
const (
	// PollTime is how long a poll waits for a try. A try that has been found by then may take TakeTime more to be
	// claimed. Together they stay well below the idle timeouts of proxies.
	PollTime = 10 * time.Second
	TakeTime = 6 * time.Second
	// ReportEvery is the longest time between two reports on a try.
	ReportEvery = 2 * time.Second
	// LossTime is how long a node waits for a report before the try fails, unless the task has a WorkerTimeout.
	LossTime = taskcall.MinWorkerTimeout
	// LeaseMargin is how much shorter a lease is: the time for which a worker may run a function after it has sent a report that
	// was answered. It allows for a former leader that has not noticed its successor yet, and for the function to return.
	LeaseMargin = 10 * time.Second
	// Lease is the longest lease without a WorkerTimeout.
	Lease = LossTime - LeaseMargin
	// StartMargin is how late a try under a rate may reach its worker, beyond the worker's usual round trip.
	StartMargin = 250 * time.Millisecond
)

// Poll asks for tries.
type Poll struct {
	Worker string   `json:"worker"`           // its name, for operators
	Tasks  []string `json:"tasks"`            // the tasks whose functions it has
	Queues []string `json:"queues,omitempty"` // its queues. It also gets the tasks that name none
	Free   int      `json:"free"`             // how many tries it takes now; 1 if missing. With 0 it only says that it is there
	Slots  int      `json:"slots,omitempty"`  // how many tries it runs at once, for operators
	ID     string   `json:"id,omitempty"`     // random, for lost
	Lost   []string `json:"lost,omitempty"`   // the ids of earlier polls whose replies it will never use. Their tries start again at no cost

	Hung    map[string]int    `json:"hung,omitempty"`    // by task, the functions that still run 10 s after they were told to stop, for operators
	Ignored map[string]string `json:"ignored,omitempty"` // by task, an unknown argument without which a try has run
}

// Assignment answers a poll.
type Assignment struct {
	Tries     []Try    `json:"tries"`
	NotRemote []string `json:"not_remote,omitempty"` // those of the poll's tasks that this node does not list as Remote. tries may then be empty

	SharesReports bool `json:"shares_reports,omitempty"` // this node takes reports with more and next
}

// Try is one attempt of a task, which the worker is to run.
type Try struct {
	Handle       string `json:"handle"` // names the try in reports and commands. It is a secret, and good for no other try
	Task         string `json:"task"`
	Queue        string `json:"queue,omitempty"`
	Bucket       string `json:"bucket,omitempty"`
	Key          string `json:"key"`                    // that has started the task
	BucketBase64 []byte `json:"bucket_base64,omitzero"` // the exact bucket, if that is not UTF-8
	KeyBase64    []byte `json:"key_base64,omitzero"`    // the exact key, if that is not UTF-8
	ID           string `json:"id"`                     // the same in all tries of the task: an idempotency key
	Attempt      int    `json:"attempt"`                // from 1
	Interrupted  int    `json:"interrupted,omitempty"`  // earlier tries that were cut short

	Args       json.RawMessage `json:"args,omitzero"`
	ArgsBase64 []byte          `json:"args_base64,omitzero"` // instead of args, if the task has a Codec

	TimeoutMS   int64 `json:"timeout_ms,omitempty"`   // how long the function may run
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"` // how long it may go without a beat
	LeaseMS     int64 `json:"lease_ms"`               // when it must be stopped unless a report is answered, from the sending of the poll
	StartMS     int64 `json:"start_ms,omitempty"`     // under a rate: when it must start or be given back, from the sending of the poll, without the round trip

	Traceparent string `json:"traceparent,omitempty"` // the span of the try, as in W3C Trace Context
	Tracestate  string `json:"tracestate,omitempty"`
}

// Report says that a try still runs, or how it has ended.
type Report struct {
	Handle       string          `json:"handle"`
	Beat         *string         `json:"beat,omitempty"`         // a note, if the function has made progress since the last report that was answered
	Result       json.RawMessage `json:"result,omitzero"`        // the function has succeeded. It may be null
	ResultBase64 []byte          `json:"result_base64,omitzero"` // instead of result, in the task's Codec
	Error        *Failure        `json:"error,omitempty"`        // the function has failed

	// With a result or an error: the worker keeps the try's slot free, for the try of a task that this outcome starts. A repeat of
	// the report gets the same try, and one without next gives that try back.
	Next bool `json:"next,omitempty"`
}

// Reports is the body of a report's request. If it has more or next, any of its reports may get the verdict again.
type Reports struct {
	Report
	More   []Report `json:"more,omitempty"`   // further reports that share the request
	Tasks  []string `json:"tasks,omitempty"`  // with next: as in a poll
	Queues []string `json:"queues,omitempty"` // with next: as in a poll
}

// All yields the reports in their order.
func (r *Reports) All() iter.Seq2[int, *Report] {
	return func(yield func(int, *Report) bool) {
		goesOn := yield(0, &r.Report)
		for i := 0; goesOn && i < len(r.More); i++ {
			goesOn = yield(1+i, &r.More[i])
		}
	}
}

// HasNext reports whether any of the reports has Next.
func (r *Reports) HasNext() bool {
	return r.Next || slices.ContainsFunc(r.More, func(more Report) bool { return more.Next })
}

// Shared reports whether r is more than one plain report.
func (r *Reports) Shared() bool { return r.Next || len(r.More) > 0 }

// Final reports whether the function has returned.
func (r *Report) Final() bool { return r.Result != nil || r.ResultBase64 != nil || r.Error != nil }

// Verdict tells a worker what to do with a try.
type Verdict string

// The verdicts.
const (
	Run    Verdict = "run"
	Cancel Verdict = "cancel"
	Done   Verdict = "done"
	Again  Verdict = "again"
)

// Ruling answers a report.
type Ruling struct {
	// run: go on. cancel: stop the function, and go on reporting until it has returned. done: the outcome is stored, or the try
	// no longer counts, so stop the function and report no more. again, only in a request with more or next: send the report alone,
	// and without next.
	Verdict Verdict `json:"verdict"`
	LeaseMS int64   `json:"lease_ms,omitempty"` // with run: when the function must be stopped without a newer answer, from the sending of the report
}

// Outlook answers one of Reports.
type Outlook struct {
	Ruling
	Next *Try `json:"next,omitempty"` // with done, if the report had next: a try to run. Its lease counts from the sending of the report
}

// Rulings answers Reports.
type Rulings struct {
	Outlook
	More []Outlook `json:"more,omitempty"` // one for each of the request's more
}

// Command is a command that a try runs on the key that has started its task.
type Command struct {
	Handle         string          `json:"handle"`
	Number         uint64          `json:"number"`  // rises from 1 within a try. A command that is sent again with its number runs once
	Command        string          `json:"command"` // its name. It may be Internal. The task's Allow limits the choice
	Args           json.RawMessage `json:"args,omitzero"`
	ArgsBase64     []byte          `json:"args_base64,omitzero"` // instead of args, in the command's Codec
	IdempotencyKey []byte          `json:"idempotency_key_base64,omitzero"`
}

// Receipt answers a command.
type Receipt struct {
	Reply       json.RawMessage `json:"reply,omitzero"`
	ReplyBase64 []byte          `json:"reply_base64,omitzero"` // instead of reply, after args_base64 or if the command has a Codec
	Error       *Failure        `json:"error,omitempty"`       // of the command's handler
	Over        bool            `json:"over,omitempty"`        // the try no longer counts, and this request has run nothing
}

// Milliseconds rounds up, so that a short time does not become none.
func Milliseconds(d time.Duration) int64 {
	if d%time.Millisecond > 0 {
		return d.Milliseconds() + 1
	}
	return d.Milliseconds()
}

// Duration undoes Milliseconds. It caps what a time.Duration cannot hold.
func Duration(ms int64) time.Duration {
	const most = int64(1 << 62 / time.Millisecond)
	return time.Duration(min(max(ms, -most), most)) * time.Millisecond
}

type processKey struct{}

// WithProcess returns a context for worker.Run in a simulation. When process ends, the worker ends as if it were killed.
func WithProcess(ctx, process context.Context) context.Context {
	return context.WithValue(ctx, processKey{}, process)
}

// ProcessOf returns a context that has the values of ctx, and ends only with the process of WithProcess.
func ProcessOf(ctx context.Context) context.Context {
	if process, ok := ctx.Value(processKey{}).(context.Context); ok {
		return process
	}
	return context.WithoutCancel(ctx)
}
