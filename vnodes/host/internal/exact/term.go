package exact

import (
	"context"

	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
)

// term holds a context that is cancelled when this replica stops leading. Leading creates it on first use.
type term struct {
	ctx    context.Context
	cancel context.CancelFunc
}

func (t *term) end() {
	if t.cancel != nil {
		t.cancel()
	}
	*t = term{}
}

// Leading implements slot.Log.
func (g *group) Leading(view *overlay.View) context.Context {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.view.leading == 0 || !g.core.Ready() {
		return nil
	}
	if g.term.ctx == nil {
		g.term.ctx, g.term.cancel = context.WithCancel(g.Ctx)
	}
	*view = overlay.View{Overlay: g.unapplied.overlay, Mark: g.core.Last(), Newest: g.unapplied.newest}
	return g.term.ctx
}
