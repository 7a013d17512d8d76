package archive

import (
	"cmp"
	"time"
)

// A gap is told to the cluster if it is longer than a restart of the archiver or a node takes, and only for a while:
// nothing can be done about it.
const (
	gapWorthTelling = 10 * time.Second
	gapToldFor      = time.Hour
)

// Condition is what an archiver knows of its archive. Each text is empty if all is well.
type Condition struct {
	Every time.Duration // between two rounds
	Known bool          // the texts are valid: the archiver has looked

	Unrestorable string // why the newest state cannot be restored
	Failing      string // what the archiver cannot do and why, as in "store a base: there is no room"
	Gap          string // which earlier moments cannot be restored
}

func (w *writer) condition() Condition {
	c := Condition{Every: w.Every, Known: w.audited, Gap: w.lost}
	switch {
	case w.last == nil || w.last.Base == nil || w.startOver:
		c.Known = true
		c.Unrestorable = "its first base is not complete"
	case w.damage != nil:
		c.Unrestorable = "a new base is under way, since " + w.damage.Error()
	}
	if err := cmp.Or(w.baseErr, w.pruneErr, w.auditErr); err != nil {
		c.Known = true
		c.Failing = err.Error()
	}
	if time.Since(w.gapAt) < gapToldFor {
		c.Gap = cmp.Or(c.Gap, w.gap)
	}
	return c
}

// noteGap logs the gap before h, the segment that this session has stored after w.last, if there is one.
func (w *writer) noteGap(h *Head) {
	if w.last == nil || !h.followsGap(w.last) {
		return
	}
	from := h.unchangedUntil(w.last)
	w.Logger.Warn("the archive has a gap, whose moments cannot be restored", "from", from, "to", h.Fixed)
	if h.Fixed.Sub(from) >= h.every()+gapWorthTelling {
		w.gap = describeGap(w.last, h)
		w.gapAt = time.Now()
	}
}
