package httpguard

import (
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// End users must not be able to flood the log. Within one period, repeats of an error share a line and its ID. After
// mostErrors lines, so do all errors of one code.
const (
	errorPeriod = 10 * time.Second
	mostErrors  = 200
)

type hiddenErrors struct {
	mu    sync.Mutex // guards all
	since time.Time
	ids   map[string]string
}

// Conceal logs err under an ID, and returns an error with the same code that has only that ID. attrs are for the log.
func (g *Guard) Conceal(err error, attrs ...any) error {
	id := g.LogFailure(err, attrs...)
	return &problem.Extended{
		Err:   wire.Errorf(wire.CodeNamed(problem.From(err).Code), "the server's log has the cause under the ID %s", id),
		Extra: map[string]any{"error_id": id},
	}
}

// LogFailure logs why a request has failed, and returns the ID of the line.
func (g *Guard) LogFailure(err error, attrs ...any) (id string) {
	attrs = append([]any{"err", fmt.Sprintf("%.2000s", err)}, attrs...)
	id, isNew := g.hidden.identify(fmt.Sprintln(attrs...), problem.From(err).Code)
	if isNew {
		g.log.Warn("http request failed", append([]any{"error_id", id}, attrs...)...)
	}
	return id
}

func (h *hiddenErrors) identify(line, code string) (id string, isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.since) >= errorPeriod {
		h.since = time.Now()
		h.ids = make(map[string]string)
	}
	if h.ids[line] == "" && len(h.ids) >= mostErrors {
		line = code
	}
	isNew = h.ids[line] == ""
	if isNew {
		h.ids[line] = rand.Text()[:12]
	}
	return h.ids[line], isNew
}
