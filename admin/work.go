package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/work"
)

// The routes of workers.
const (
	pollRoute    = "POST /v1/work/{service}/poll"
	reportRoute  = "POST /v1/work/{service}/report"
	commandRoute = "POST /v1/work/{service}/command"
)

// employer is a node that hands tasks to workers.
type employer interface {
	// ExchangeFor fails if the node does not serve, or if the cluster has no such service.
	ExchangeFor(service string) (*exchange.Exchange, error)
}

func (a *api) workRoutes() []route {
	return []route{
		{"POST", "/v1/work/{service}/poll", "a worker waits for tries of the service's remote tasks", a.postPoll},
		{"POST", "/v1/work/{service}/report", "a worker says that a try still runs, or how it has ended", a.postReport},
		{"POST", "/v1/work/{service}/command", "a worker's try runs a command on the key that has started its task", a.postCommand},
	}
}

func isWork(pattern string) bool { return strings.HasPrefix(pattern, "POST "+work.Mount) }

// readWork decodes and checks the body of a worker's request. If ok is false, it has answered.
func (a *api) readWork(w http.ResponseWriter, r *http.Request, route string, body work.Request) (x *exchange.Exchange, ok bool) {
	err := decodeWork(w, r, route, body)
	if err == nil && a.can.employer == nil {
		err = wire.Errorf(wire.NotSupported, "this node hands no tasks to workers")
	}
	if err == nil {
		x, err = a.can.employer.ExchangeFor(serviceOf(r))
	}
	if err != nil {
		problem.Write(w, r, err)
	}
	return x, err == nil
}

// decodeWork marks the errors that are due to what the body contains. One that has not arrived whole may be sent again.
func decodeWork(w http.ResponseWriter, r *http.Request, route string, body work.Request) error {
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, request.MaxBody(route)))
	_, tooLong := errors.AsType[*http.MaxBytesError](err)
	switch {
	case tooLong:
		return invalidBody(bodyError(err))
	case err != nil:
		return bodyError(err)
	}
	if err := decodeJSON(w, r, b, body); err != nil {
		return invalidBody(err)
	}
	return invalidBody(body.Check())
}

// invalidBody tells a worker that it is useless to send its request again. It passes nil on.
func invalidBody(err error) error {
	if err == nil {
		return nil
	}
	return &problem.Extended{Err: err, Extra: map[string]any{"reason": work.InvalidBody}}
}

func (a *api) postPoll(w http.ResponseWriter, r *http.Request) {
	poll := work.Poll{Free: 1} // with 0, a worker that leaves the field out would poll without a pause, and get nothing
	x, ok := a.readWork(w, r, pollRoute, &poll)
	if !ok {
		return
	}
	ctx, end, err := a.streams.beginPoll(r)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	defer end()
	delivery, err := x.Poll(ctx, serviceOf(r), r.RemoteAddr, &poll)
	assigned := work.Assignment{Tries: append([]work.Try{}, delivery.Tries...), NotRemote: x.NotRemote(serviceOf(r), poll.Tasks)}
	assigned.SharesReports = true
	if err == nil && len(assigned.Tries)+len(assigned.NotRemote) == 0 {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	if len(delivery.Tries) > 0 {
		if err = mayDeliver(r); err != nil {
			delivery.Undo()
		}
	}
	answerWorker(w, r, assigned, err)
}

// mayDeliver fails if the worker has gone, or has lost its rights, while its poll waited.
func mayDeliver(r *http.Request) error {
	if r.Context().Err() != nil {
		return wire.Errorf(wire.Unavailable, "the poll was cancelled")
	}
	if session := callerOf(r).session; session != nil {
		if refusal := session.Allow(pollRoute, need(r, pollRoute)); refusal != nil {
			return refusal
		}
	}
	return nil
}

// beginPoll counts r among the event streams until end is called, so that idle workers do not crowd out requests. Unlike
// a stream, a poll leaves its connection open. ctx also ends when the server closes.
func (all *streamSet) beginPoll(r *http.Request) (ctx context.Context, end func(), err error) {
	release, err := all.keep(r, int(max(r.ContentLength, 0)))
	if err != nil {
		return nil, nil, err
	}
	if err := all.count(r, all.watchLimit()); err != nil {
		release()
		return nil, nil, err
	}
	httpguard.BecomeStream(r)
	shutdown := closing(r)
	if conn, ok := r.Context().Value(connKey{}).(*limitedConn); ok {
		conn.leaveLimit()
	} else {
		shutdown = all.shutdowns.of(r)
	}
	ctx, cancel := context.WithCancel(r.Context())
	stop := context.AfterFunc(shutdown, cancel)
	return ctx, func() {
		stop()
		cancel()
		all.running.Add(-1)
		release()
	}, nil
}

func (a *api) postReport(w http.ResponseWriter, r *http.Request) {
	var sent work.Reports
	x, ok := a.readWork(w, r, reportRoute, &sent)
	switch {
	case !ok:
	case sent.Shared():
		rulings, err := x.Reports(r.Context(), serviceOf(r), &sent)
		answerWorker(w, r, rulings, err)
	default:
		ruling, err := x.Report(r.Context(), serviceOf(r), &sent.Report)
		answerWorker(w, r, ruling, err)
	}
}

func (a *api) postCommand(w http.ResponseWriter, r *http.Request) {
	var command work.Command
	if x, ok := a.readWork(w, r, commandRoute, &command); ok {
		receipt, err := x.Command(r.Context(), serviceOf(r), &command)
		if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code == wire.BadRequest || e.Code == wire.TooLarge) {
			err = invalidBody(err)
		}
		answerWorker(w, r, receipt, err)
	}
}

// answerWorker is like writeJSON, but passes arguments on without further escapes.
func answerWorker(w http.ResponseWriter, r *http.Request, body any, err error) {
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body) // an error means that the worker has gone
}
