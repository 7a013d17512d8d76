package admin

import (
	"context"
	"net/http"
	"strings"

	entries "github.com/ringcore/ringcore/internal/services/stream"
)

// resume has the call of a stream start after the Last-Event-ID of r, if there is one. That overrides the arguments,
// since a browser reconnects to the URL with which it began. It returns the field that confirms the position.
func resume(r *http.Request, c *MethodCall) (field string) {
	id := r.Header.Get("Last-Event-ID")
	if !c.Method.Stream || id == "" {
		return ""
	}
	c.Args = entries.ParseEventID(id).Args()
	return "id: " + id + "\n"
}

// bookmark returns an event without data, whose id has the whole position, so that a reconnect is checked too. Only a
// browser's EventSource gets it, which hides it from the page. Other readers may take every id for the key of an entry.
func bookmark(r *http.Request, at entries.Position) string {
	isEventSource := strings.HasPrefix(r.UserAgent(), "Mozilla/") && r.Header.Get("Cache-Control") != ""
	if !isEventSource || at.Seen == "" {
		return ""
	}
	return "id: " + at.EventID() + "\n\n"
}

// followFrom is followWithin for any query. For a stream it moves the position in c.Args past the entries that it has sent.
func (a *api) followFrom(ctx context.Context, c *MethodCall, held share, send func(followed)) (lacking int) {
	for ctx.Err() == nil {
		var next entries.Position
		moved := false
		lacking = a.followWithin(ctx, c, held, func(f followed) (more bool) {
			if f.err == nil && c.Method.Stream {
				next, moved = positionAfter(c, f)
				f.next = next
			}
			send(f)
			return !moved
		})
		if !moved {
			return lacking
		}
		held = share{}
		c.Args = next.Args()
	}
	held.release()
	return 0
}

// positionAfter returns where the stream of c goes on after a reply; false if that has told nothing new.
func positionAfter(c *MethodCall, f followed) (next entries.Position, moved bool) {
	events, _ := f.reply.line() // its error would be f.err
	next.After, moved = entries.LastID(events)
	if !moved {
		next, _ = entries.ParseArgs(c.Args)
	}
	next.Seen = f.seen
	return next, moved || f.seen != ""
}

// packReply is room.pack for the reply to c.
func (all *streamSet) packReply(c *MethodCall, reply []byte, held share) *parcel {
	size := len(reply)
	if c.Method.Stream {
		return all.roomFor(size).packAs(wholeEvents, reply, entries.Events, size, held)
	}
	return all.roomFor(size).pack(reply, compact, size, held)
}
