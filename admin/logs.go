package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
)

// Logs streams the node's log.
type Logs interface {
	// Logs is LogTail.Follow of the node's log.
	Logs(ctx context.Context, since uint64) ([]LogEntry, <-chan LogEntry)
}

// getLogs streams the retained entries, then new ones, as server-sent events. A reconnecting client
// resumes with Last-Event-ID.
func (a *api) getLogs(w http.ResponseWriter, r *http.Request) {
	since, _ := strconv.ParseUint(r.Header.Get("Last-Event-ID"), 10, 64) // missing or malformed: 0, for all entries
	a.serveStream(w, r, func(s stream) error {
		kept, more := a.node.Logs(s.ctx, since)
		return relay(s, kept, more, func(e LogEntry) error {
			e.Attrs = orEmpty(e.Attrs)
			return s.event(fmt.Sprintf("id: %d\nevent: log", e.Seq), e)
		})
	})
}
