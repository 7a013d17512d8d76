package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
)

// wantsEvents reports whether r asks for an event stream, and would not take JSON as well.
func wantsEvents(r *http.Request) bool {
	accept := r.Header.Get("Accept")
	return strings.Contains(accept, "text/event-stream") && !strings.Contains(accept, "application/json")
}

// followed is one result of a followed query.
type followed struct {
	reply []byte
	err   error
}

// serveFollow streams the replies of a query, each as an event without a name. An error is an event named
// "problem", after which the stream goes on: a key that is missing now may appear.
func (a *api) serveFollow(w http.ResponseWriter, r *http.Request, c *MethodCall) {
	if c.Method.Kind != kindQuery {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "only queries can be followed, and %s is none: send Accept: application/json", c.Method.Name))
		return
	}
	s, ok := a.streams.open(w, r, a.streams.watchLimit())
	if !ok {
		return
	}
	var follower sync.WaitGroup
	defer follower.Wait()
	defer s.close()
	results, sent := make(chan followed), make(chan struct{}, 1)
	follower.Go(func() {
		defer close(results)
		a.follow(s.ctx, c, func(f followed) {
			select {
			case results <- f:
			case <-s.ctx.Done():
			}
			select {
			case <-sent:
			case <-s.ctx.Done():
			}
		})
	})
	first := <-results
	switch {
	case s.ctx.Err() != nil:
		problem.Write(w, r, wire.Errorf(wire.ShuttingDown, "the stream ended before its first event"))
	case first.err != nil && !answersQuery(first.err):
		problem.Write(w, r, first.err)
	default:
		_ = relay(s, []followed{first}, results, func(f followed) error { // an error says that the client has gone
			defer system.Wake(sent)
			return f.send(s)
		})
	}
}

// follow calls send with the results of a query until ctx ends. A large reply needs room among those of the other
// streams. If there is none it is dropped, and the query runs again when there is: so waiting streams hold no replies.
func (a *api) follow(ctx context.Context, c *MethodCall, send func(followed)) {
	room := a.streams.sending
	for held := int64(0); room.Acquire(ctx, held) == nil; {
		var lacking int64
		for reply, err := range a.Gateway.Follow(ctx, c) {
			if size := int64(min(len(reply), allChanges)); size > max(held, smallChange) {
				if !room.TryAcquire(size - held) {
					lacking = size
					break
				}
				held = size
			}
			send(followed{reply, err})
			room.Release(held)
			if held = 0; ctx.Err() != nil {
				break
			}
		}
		room.Release(held)
		if held = lacking; held == 0 {
			return
		}
	}
}

// answersQuery reports whether err is what a query says of its key now, as opposed to a failure of the request.
func answersQuery(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains([]wire.Code{wire.NotFound, wire.Refused, wire.Conflict, wire.Unmet, wire.ServiceError}, e.Code)
}

func (f followed) send(s stream) error {
	switch {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case f.err != nil:
		return s.event("event: problem", problem.From(f.err))
	}
	line := bytes.NewBuffer(make([]byte, 0, len("data: \n\n")+len(f.reply)))
	line.WriteString("data: ")
	if err := json.Compact(line, f.reply); err != nil {
		return err
	}
	line.WriteString("\n\n")
	if err := s.write(line.Bytes()); err != nil {
		return err
	}
	return s.rc.Flush()
}
