package tries

import "time"

// suspensionLease is how long a suspension lasts unless it is renewed. The node that has asked for it may die.
const suspensionLease = 10 * time.Second

// suspension is a time in which no tries begin, because the cluster is about to be demoted. It is independent of a drain.
type suspension struct{ since, until time.Time }

func (s suspension) lasts() bool { return !s.until.IsZero() && time.Now().Before(s.until) }

// Suspend begins or renews a suspension. It returns how many tries and calls of WhileLeading are worth waiting for, which is none after the grace.
func (t *Table) Suspend() (running int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.suspension.lasts() {
		t.suspension.since = time.Now()
	}
	t.suspension.until = time.Now().Add(suspensionLease)
	if time.Since(t.suspension.since) >= t.Grace() {
		return 0
	}
	return t.running + t.leading
}

// EndSuspension lets tries begin again, unless the node is draining.
func (t *Table) EndSuspension() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.suspension = suspension{}
}
