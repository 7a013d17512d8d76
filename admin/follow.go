package admin

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/system"
	entries "github.com/ringcore/ringcore/internal/services/stream"
)

// wantsEvents reports whether r asks for an event stream, and would not take JSON as well.
func wantsEvents(r *http.Request) bool {
	accept := r.Header.Get("Accept")
	return strings.Contains(accept, "text/event-stream") && !strings.Contains(accept, "application/json")
}

// followed is one result of a followed query.
type followed struct {
	reply *parcel          // nil with an error
	seen  string           // with which the reply of a stream ends
	next  entries.Position // of a stream, after the reply
	err   error
}

// serveFollow streams the replies of a query, each as an event without a name. An error is an event named
// "problem", after which the stream goes on: a key that is missing now may appear.
func (a *api) serveFollow(w http.ResponseWriter, r *http.Request, c *MethodCall) {
	if c.Method.Kind != kindQuery {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "only queries can be followed, and %s is none: send Accept: application/json", c.Method.Name))
		return
	}
	position := resume(r, c)
	release, err := a.streams.keep(r, len(c.Args))
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	defer release()
	s, ok := a.streams.open(w, r, a.streams.watchLimit())
	if !ok {
		return
	}
	var subscriber sync.WaitGroup
	defer subscriber.Wait()
	defer s.close()
	results := make(chan followed)
	sent := make(chan struct{}, 1)
	subscriber.Go(func() {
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
	case first.err != nil && !answersQuery(first.err) && !problem.From(first.err).AsEvent(r):
		problem.Write(w, r, first.err)
	default:
		_ = s.write([]byte(position), func() {}) // a first event without an id may clear the reader's position

		_ = relay(s, []followed{first}, results, func(f followed) error { // an error says that the client has gone
			err := f.send(s, r)
			system.Wake(sent)
			if err != nil {
				return err
			}
			return s.rc.Flush()
		})
	}
}

// follow calls send with the results of a query until ctx ends. A large reply needs room among those of the other
// streams. If there is none it is dropped, and the query runs again when there is: so waiting streams hold no replies.
func (a *api) follow(ctx context.Context, c *MethodCall, send func(followed)) {
	ctx = memory.WithAccount(ctx, nil) // the request's account would keep every reply
	var held share
	for {
		lacking := a.followFrom(ctx, c, held, send)
		if lacking == 0 {
			return
		}
		var err error
		held, err = a.streams.roomFor(lacking).await(ctx, lacking)
		if err != nil {
			return
		}
	}
}

// followWithin is follow until a reply finds no room, or send wants no more. It returns the size of the reply without
// room, or else 0. held is for the first.
func (a *api) followWithin(ctx context.Context, c *MethodCall, held share, send func(followed) (more bool)) (lacking int) {
	defer func() { held.release() }()
	for reply, err := range a.Gateway.Follow(ctx, c) {
		p := a.streams.packReply(c, reply, held)
		held = share{}
		if p == nil {
			return len(reply)
		}
		f := result(c, p, err)
		f.seen = entries.SeenIn(reply)
		more := send(f)
		p.leave()
		if !more || ctx.Err() != nil {
			break
		}
	}
	return 0
}

// result is the reply in p, or else the error of the query or of that reply.
func result(c *MethodCall, p *parcel, err error) followed {
	if err != nil {
		return followed{err: err}
	}
	if _, err := p.line(); err != nil {
		return followed{err: wire.Errorf(wire.Internal, "%s ran, and its reply cannot be written as JSON: %v", c.Method.Name, err)}
	}
	return followed{reply: p}
}

// answersQuery reports whether err is what a query says of its key now, as opposed to a failure of the request.
func answersQuery(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains([]wire.Code{wire.NotFound, wire.Refused, wire.Conflict, wire.Unmet, wire.ServiceError, wire.PositionGone}, e.Code)
}

func (f followed) send(s stream, r *http.Request) error {
	switch {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case entries.IsGone(f.err): // the empty id keeps a browser from reconnecting with that position
		return s.event("id:\nevent: problem", problem.From(f.err))
	case f.err != nil:
		return s.event("event: problem", problem.From(f.err))
	case f.reply.id.form == wholeEvents:
		return s.deliver("", f.reply, bookmark(r, f.next))
	}
	return s.deliver("data: ", f.reply, "\n\n")
}
