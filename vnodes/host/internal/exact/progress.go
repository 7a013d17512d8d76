package exact

import (
	"math"

	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Writes implements slot.Log.
func (g *group) Writes(key []byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, ok := g.unapplied.overlay.Find(key)
	return ok
}

// Progress returns how far v has applied its log.
func (*Groups) Progress(v *slot.Vnode) slot.LogProgress {
	p, g := slot.LogProgress{Unapplied: math.MaxUint64}, groupOf(v)
	if g == nil {
		return p
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p.Last = g.core.Last().Index
	p.Time = g.core.Applied().Time
	if len(g.unapplied.overlay) > 0 {
		p.Unapplied = g.unapplied.overlay[0].Index
	}
	p.Partial = g.core.NeedsSnapshot() || g.fetch.running
	return p
}

// Hurry makes v apply its committed entries now. If tell is set and v leads, it also sends its commit index to the
// followers, so that they can do the same.
func (*Groups) Hurry(v *slot.Vnode, tell bool) {
	g := groupOf(v)
	if g == nil {
		return
	}
	var unapplied bool
	g.advanceIf(func() bool {
		unapplied = g.view.commit > g.view.applied
		if !tell || !g.core.Leads() {
			return false
		}
		for i, m := range g.core.Config().Members {
			if i != g.core.Self() && g.Config.Up(m.Node) {
				g.core.Retry(i, g.uptime())
			}
		}
		return true
	})
	if unapplied {
		g.workSoon()
	}
}
