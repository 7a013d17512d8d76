package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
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
	results := make(chan followed)
	follower.Go(func() {
		defer close(results)
		for reply, err := range a.Gateway.Follow(s.ctx, c) {
			select {
			case results <- followed{reply, err}:
			case <-s.ctx.Done():
				return
			}
		}
	})
	first := <-results
	switch {
	case s.ctx.Err() != nil:
		problem.Write(w, r, wire.Errorf(wire.ShuttingDown, "the stream ended before its first event"))
	case first.err != nil && !answersQuery(first.err):
		problem.Write(w, r, first.err)
	default:
		_ = relay(s, []followed{first}, results, func(f followed) error { return a.streams.followed(s, f) }) // the client has gone
	}
}

// answersQuery reports whether err is what a query says of its key now, as opposed to a failure of the request.
func answersQuery(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains([]wire.Code{wire.NotFound, wire.Refused, wire.Conflict, wire.Unmet, wire.ServiceError}, e.Code)
}

// followed sends a result. A large one waits for room among those of the other streams.
func (all *streamSet) followed(s stream, f followed) error {
	switch {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case f.err != nil:
		return s.event("event: problem", problem.From(f.err))
	}
	if size := int64(min(len(f.reply), allChanges)); size > smallChange {
		if err := all.sending.Acquire(s.ctx, size); err != nil {
			return err
		}
		defer all.sending.Release(size)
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
