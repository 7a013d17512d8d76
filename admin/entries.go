package admin

import (
	"context"
	"net/http"

	entries "github.com/ringcore/ringcore/internal/services/stream"
)

// resume has the call of a stream start after the Last-Event-ID of r, if there is one. That overrides the arguments,
// since a browser reconnects to the URL with which it began. It returns the field that confirms the position.
func resume(r *http.Request, c *MethodCall) (field string) {
	id := r.Header.Get("Last-Event-ID")
	if !c.Method.Stream || id == "" {
		return ""
	}
	c.Args = entries.Args(id)
	return "id: " + id + "\n"
}

// followFrom is followWithin for any query. For a stream it moves the position in c.Args past the entries that it has sent.
func (a *api) followFrom(ctx context.Context, c *MethodCall, held share, send func(followed)) (lacking int) {
	for ctx.Err() == nil {
		var last string
		moved := false
		lacking = a.followWithin(ctx, c, held, func(f followed) (more bool) {
			send(f)
			if f.err == nil && c.Method.Stream {
				events, _ := f.reply.line() // its error would be f.err
				last, moved = entries.LastID(events)
			}
			return !moved
		})
		if !moved {
			return lacking
		}
		held = share{}
		c.Args = entries.Args(last)
	}
	held.release()
	return 0
}

// packReply is room.pack for the reply to c.
func (all *streamSet) packReply(c *MethodCall, reply []byte, held share) *parcel {
	size := len(reply)
	if c.Method.Stream {
		return all.roomFor(size).packAs(wholeEvents, reply, entries.Events, size, held)
	}
	return all.roomFor(size).pack(reply, compact, size, held)
}
