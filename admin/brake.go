package admin

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// ServiceBrake is a ServiceOperator that can also stop deferred calls. Its methods must be safe for concurrent use.
type ServiceBrake interface {
	// SetPaused pauses or resumes a service's timers, tasks and incoming messages in the whole cluster.
	SetPaused(ctx context.Context, service string, paused bool) (PauseView, error)
	// Withdraw parks pending calls, or drops them.
	Withdraw(ctx context.Context, service string, req WithdrawRequest, drop bool) (Withdrawn, error)
}

// PauseView says where the timers, tasks and incoming messages of a service are paused.
type PauseView struct {
	Service string    `json:"service"`
	Paused  bool      `json:"paused"`                   // in the whole cluster, or on some members
	Since   time.Time `json:"since,omitzero"`           // of a pause of the whole cluster
	AtStart []string  `json:"started_paused,omitempty"` // members on which start --pause has paused them
	TooOld  []string  `json:"too_old,omitempty"`        // members that ignore the cluster's pause, and still run them
	Silent  []string  `json:"silent,omitempty"`         // in the answer to a pause or resume: members that have not confirmed it
}

// Summary describes a pause in one line, with advice.
func (v *PauseView) Summary() string {
	where := "on " + strings.Join(v.AtStart, ", ") + ", by start --pause"
	if !v.Since.IsZero() {
		where = "since " + v.Since.UTC().Format(time.RFC3339)
	}
	if len(v.TooOld) > 0 {
		where += ", but still run on " + strings.Join(v.TooOld, ", ") + ", whose version is too old to obey a pause"
	}
	return fmt.Sprintf("the deferred calls of service %s are paused %s; to let its timers, tasks and incoming messages run: ringcore service resume %[1]s", v.Service, where)
}

// OverdueView is a service whose timers are late.
type OverdueView struct {
	Service string `json:"service"`
	Seconds int64  `json:"seconds"` // for how long the most overdue one has been due
}

func (s *StatusView) overdueCauses() (causes []Cause) {
	for _, o := range s.Overdue {
		about := fmt.Sprintf("timers of service %s are overdue by %v: see ringcore service pending %[1]s", o.Service, time.Duration(o.Seconds)*time.Second)
		causes = append(causes, Cause{Kind: "timers", Severity: Degraded, About: about})
	}
	return causes
}

// WithdrawRequest names calls that have yet to run.
type WithdrawRequest struct {
	IDs    []string `json:"ids,omitempty"`    // they may be parked already; if one is unknown, nothing is changed
	All    bool     `json:"all,omitempty"`    // instead of ids: all pending calls
	Key    string   `json:"key,omitempty"`    // with all: only those that are addressed to it
	Method string   `json:"method,omitempty"` // with all: only those of this method of a typed service
}

// Withdrawn is the answer to a request that parks or drops pending calls.
type Withdrawn struct {
	Calls int `json:"calls"`          // how many were parked or dropped
	Left  int `json:"left,omitempty"` // with all: how many more match; one request takes 10,000
	Kept  int `json:"kept,omitempty"` // with all: how many were not dropped, since runs of workflows need them, or release 6 leads their batch
}

func (a *api) brakeRoutes() []route {
	return []route{
		{"POST", "/v1/pending/{service}/pause", "the service's timers, tasks and incoming messages wait, on all members", a.postPause(true)},
		{"POST", "/v1/pending/{service}/resume", "ends a pause, also that of start --pause", a.postPause(false)},
		{"POST", "/v1/pending/{service}/park", `{"ids":["12-3f"]} or {"all":true,"method":"close"}: parks pending calls`, a.postWithdraw(false)},
		{"POST", "/v1/pending/{service}/drop", `{"ids":["12-3f"]} or {"all":true,"key":"lot-7"}: deletes pending calls`, a.postWithdraw(true)},
	}
}

func (a *api) postPause(paused bool) http.HandlerFunc {
	return answer(func(r *http.Request) (any, error) {
		brake := a.can.serviceBrake
		if brake == nil {
			return nil, errNoOperator
		}
		return brake.SetPaused(r.Context(), r.PathValue("service"), paused)
	})
}

func (a *api) postWithdraw(drop bool) http.HandlerFunc {
	return accept(func(r *http.Request, req WithdrawRequest) (any, error) {
		brake := a.can.serviceBrake
		switch {
		case brake == nil:
			return nil, errNoOperator
		case req.All == (len(req.IDs) > 0):
			return nil, wire.Errorf(wire.BadRequest, `name the calls either by "ids", as GET /v1/pending/{service} lists them, or by "all":true`)
		case !req.All && req.Key+req.Method != "":
			return nil, wire.Errorf(wire.BadRequest, `"key" and "method" narrow "all":true, and do not go with "ids"`)
		}
		return brake.Withdraw(r.Context(), r.PathValue("service"), req, drop)
	})
}
