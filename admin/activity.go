package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// ServiceOperator shows what services do, and steers their parked calls. Its methods must be safe for concurrent use.
type ServiceOperator interface {
	// Activity adds up the members' figures of a service.
	Activity(ctx context.Context, service string) (ActivityView, error)
	// DeferredCalls lists the earliest of a service's pending or parked calls.
	DeferredCalls(ctx context.Context, service string, q DeferredQuery) (DeferredView, error)
	// Unpark has parked calls tried again from the start, or drops them.
	Unpark(ctx context.Context, service string, req UnparkRequest, drop bool) (Unparked, error)
}

// ActivityView is the answer to GET /v1/activity/{service}.
type ActivityView struct {
	Methods   []MethodActivity `json:"methods"`  // the commands and queries, by name
	Timers    int64            `json:"timers"`   // and failed calls that wait for their next try
	Messages  int64            `json:"messages"` // sent by this service, and not delivered yet
	Tasks     int64            `json:"tasks"`
	Parked    int64            `json:"parked"`
	OverdueMS int64            `json:"overdue_ms"` // for how long the most overdue timer has been due
	BacklogMS int64            `json:"backlog_ms"` // for how long the oldest message has waited
	Silent    []string         `json:"silent"`     // members that are down, too old or did not report

	Pause *PauseView `json:"pause,omitempty"` // if its deferred calls are paused

	Workers  []WorkerView   `json:"workers,omitempty"`  // by name
	Unserved []UnservedView `json:"unserved,omitempty"` // by task and queue
}

// MethodActivity describes the calls of a method by clients in the last minute, over all protocols.
type MethodActivity struct {
	Name       string            `json:"name"`
	Kind       string            `json:"kind"` // command or query
	PerS       float64           `json:"per_s"`
	ErrorsPerS float64           `json:"errors_per_s"` // of any code, the service's own too
	P50US      int64             `json:"p50_us"`       // 0 without calls
	P99US      int64             `json:"p99_us"`
	Errors     map[string]uint64 `json:"errors,omitempty"` // counts by code
}

// DeferredQuery selects deferred calls.
type DeferredQuery struct {
	Parked bool   // else those that are pending
	Key    string // only the calls that are addressed to it; all if empty
	Limit  int

	Retrying bool // only the calls whose last try has failed
}

// DeferredView is the answer to GET /v1/pending/{service} and /v1/parked/{service}.
type DeferredView struct {
	Calls    []DeferredCall `json:"calls"`    // earliest first
	Total    int            `json:"total"`    // with those beyond the limit
	Complete bool           `json:"complete"` // false if some partitions could not be read

	Groups []WaitingGroup `json:"groups,omitempty"` // up to ten of the whole service, those with the most waiting tasks first
}

// WaitingGroup is the tasks that wait for the same Limit.
type WaitingGroup struct {
	Task        string    `json:"task"`
	Group       string    `json:"group"` // empty without LimitPer
	Limit       string    `json:"limit"` // in words
	Waiting     int       `json:"waiting"`
	Running     int       `json:"running"`
	PausedUntil time.Time `json:"paused_until,omitzero"` // after a RetryAfter
}

// DeferredCall is a timer, a message or a task that has not run yet, or has failed.
type DeferredCall struct {
	ID       string          `json:"id"`
	Kind     string          `json:"kind"`    // timer, message, task, or result: the command that takes a task's result
	Service  string          `json:"service"` // that it is addressed to
	Key      string          `json:"key"`
	Encoding string          `json:"encoding,omitempty"` // base64 if the key is not UTF-8
	Name     string          `json:"name,omitempty"`     // of a timer
	Method   string          `json:"method,omitempty"`   // of a typed service
	Args     json.RawMessage `json:"args,omitempty"`     // if they are JSON of at most 4 KiB
	Time     time.Time       `json:"time"`               // when it is due; of a message or a call that has failed for good, since when it is one; in the year 9999 at the latest
	Tries    int             `json:"tries"`              // that have failed
	Error    string          `json:"error,omitempty"`    // of the last one

	Queue    string `json:"queue,omitempty"`     // of a task that only the workers with this queue take
	WaitsFor string `json:"waits_for,omitempty"` // the Limit that holds a task back, in words

	// These describe the running try of a task. They are absent if its node does not answer, or is too old to.

	Node         string    `json:"node,omitempty"`         // the member on which a try of the task runs, or which follows it for a worker
	Worker       string    `json:"worker,omitempty"`       // the worker on which it runs, if the task is remote
	RunningSince time.Time `json:"running_since,omitzero"` // when that try began
	LastBeat     time.Time `json:"last_beat,omitzero"`     // when it last called typed.Beat
	Note         string    `json:"note,omitempty"`         // what it passed to that call; at most 200 bytes
}

// Progress says in words where the call runs, and what it has last reported. It is empty unless the call is a running task.
func (c *DeferredCall) Progress() string {
	if c.Node == "" {
		return ""
	}
	where := "runs on " + c.Node
	if c.Worker != "" {
		where = "runs on worker " + c.Worker
	}
	if c.Note == "" {
		return where
	}
	return where + ": " + c.Note
}

// UnparkRequest names parked calls.
type UnparkRequest struct {
	IDs []string `json:"ids,omitempty"` // if one is not parked, nothing is changed
	All bool     `json:"all,omitempty"` // instead of ids
}

// Unparked is the answer to a retry or a drop of parked calls.
type Unparked struct {
	Calls int `json:"calls"`          // how many were retried or dropped
	Kept  int `json:"kept,omitempty"` // with all: how many were not dropped, since runs of workflows need them
}

func (a *api) activityRoutes() []route {
	return []route{
		{"GET", "/v1/activity/{service}", "rates, errors and latency by method; counts of timers, messages, tasks and parked calls; workers", answer(a.getActivity)},
		{"GET", "/v1/state/{service}", "?key=K: what a key of an exact service stores: its state, and the first entries of its maps", answer(a.getState)},
		{"GET", "/v1/pending/{service}", "?key=K: the timers, messages and tasks that have yet to run", a.getDeferred(false)},
		{"GET", "/v1/parked/{service}", "the calls that have failed for good, with their errors", a.getDeferred(true)},
		{"POST", "/v1/parked/{service}/retry", `{"ids":["12-3f"]} or {"all":true}: has parked calls tried again`, a.postUnpark(false)},
		{"POST", "/v1/parked/{service}/drop", `{"ids":["12-3f"]} or {"all":true}: deletes parked calls`, a.postUnpark(true)},
		{"DELETE", "/v1/state/{service}", "?key=K&bucket=B: erases the key's state, maps, timers and tasks, without reading them", answer(a.deleteState)},
		{"POST", "/v1/migrate/{service}", "{}: has this node rewrite the old versions of stored values, and shows the progress", accept(a.postMigrate)},
	}
}

var errNoOperator = wire.Errorf(wire.NotSupported, "this node does not report on services")

func (a *api) getActivity(r *http.Request) (any, error) {
	if a.Services == nil {
		return nil, errNoOperator
	}
	view, err := a.Services.Activity(r.Context(), r.PathValue("service"))
	view.Methods = orEmpty(view.Methods)
	view.Silent = orEmpty(view.Silent)
	return view, err
}

func (a *api) getDeferred(parked bool) http.HandlerFunc {
	return answer(func(r *http.Request) (any, error) {
		if a.Services == nil {
			return nil, errNoOperator
		}
		limit, err := request.Limit(r, 100, 10000)
		if err != nil {
			return nil, err
		}
		q := DeferredQuery{Parked: parked, Key: r.URL.Query().Get("key"), Limit: limit}
		q.Retrying = r.URL.Query().Get("retrying") == "true"
		view, err := a.Services.DeferredCalls(r.Context(), r.PathValue("service"), q)
		view.Calls = orEmpty(view.Calls)
		return view, err
	})
}

func (a *api) postUnpark(drop bool) http.HandlerFunc {
	return accept(func(r *http.Request, req UnparkRequest) (any, error) {
		switch {
		case a.Services == nil:
			return nil, errNoOperator
		case req.All == (len(req.IDs) > 0):
			return nil, wire.Errorf(wire.BadRequest, `name the calls either by "ids", as GET /v1/parked/{service} lists them, or by "all":true`)
		}
		return a.Services.Unpark(r.Context(), r.PathValue("service"), req, drop)
	})
}
