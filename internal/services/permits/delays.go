package permits

import (
	"fmt"
	"time"
)

// storedDelay is the stored form of a group's pause, and of the time of its next try under a slow rate. The times are the
// cluster's. It is written before any desk hears of it, so a new keeper obeys it.
type storedDelay struct {
	Names       []Name    `json:"names"`
	Group       string    `json:"group,omitempty"`
	PausedUntil time.Time `json:"paused_until"`
	NextTry     time.Time `json:"next_try"`
}

// delays is the part of a book that keeps the stored delays equal to those of the ledger. Its times are those of Broker.Now.
type delays struct {
	unstored    line[*group]
	stored      map[string]time.Time // when each ends, by its key
	keys        map[string]string    // of the groups that were stored under another name of the task
	pausedUntil time.Time            // no pause lasts longer
	lastEnd     time.Time            // no stored delay lasts longer
}

func (b *book) noteDelay(g *group) {
	b.unstored.join(g)
	b.pausedUntil = later(b.pausedUntil, g.pausedUntil)
}

func (b *book) delayKey(group string) string {
	if key, ok := b.keys[group]; ok {
		return key
	}
	return fmt.Sprintf("%c%s\x00%s\x00%s", delayTag, b.names[0].Service, b.names[0].Task, group)
}

func (b *book) noteStored(key string, ends time.Time) {
	put(&b.stored, key, ends)
	b.lastEnd = later(b.lastEnd, ends)
}

// delay makes a group wait for at least as long as s says.
func (b *book) delay(group string, s schedule) {
	g := b.ledger.group(group)
	g.pausedUntil = later(g.pausedUntil, s.pausedUntil)
	g.nextTry = later(g.nextTry, s.nextTry)
	b.ledger.changed.join(g)
	b.pausedUntil = later(b.pausedUntil, g.pausedUntil)
}

func (b *book) loadDelay(key string, d *storedDelay, clusterNow, now time.Time) {
	s := schedule{pausedUntil: now.Add(d.PausedUntil.Sub(clusterNow)), nextTry: now.Add(d.NextTry.Sub(clusterNow))}
	b.delay(d.Group, s)
	if key != b.delayKey(d.Group) {
		put(&b.keys, d.Group, key)
	}
	b.noteStored(key, s.opens())
}

func (b *book) absorbDelays(other *book) {
	for name, g := range other.ledger.groups {
		b.delay(name, g.schedule)
		if key := other.delayKey(name); !other.stored[key].IsZero() {
			put(&b.keys, name, key)
		}
	}
	for key, ends := range other.stored {
		b.noteStored(key, ends)
	}
}

// storeDelays writes the delays that have changed. Those of one reply's grants are among them.
func (b *book) storeDelays(tx store, now time.Time) {
	for !b.unstored.empty() {
		g := b.unstored.next()
		if present := b.ledger.groups[g.name]; present != nil { // the ledger may have forgotten g, and made it anew
			g = present
		}
		key := b.delayKey(g.name)
		left := g.delay(g.name, now)
		at := tx.Now()
		putJSON(tx, []byte(key), &storedDelay{Names: b.names, Group: g.name, PausedUntil: at.Add(left.Pause), NextTry: at.Add(left.Gap)})
		b.noteStored(key, g.opens())
	}
}

func (b *book) expireDelays(tx store, now time.Time) {
	deleted := 0
	for key, ends := range b.stored {
		if now.After(ends) && deleted < permitsPerMessage {
			tx.Delete([]byte(key))
			remove(&b.stored, key)
			deleted++
		}
	}
}
