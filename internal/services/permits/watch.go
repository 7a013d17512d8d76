package permits

// Watch has the node ask for one permit of a group, even if no task waits for it. A batch so learns when the group can run
// again, without a try that holds one of its places. The permit goes to a task that waits by then, or else back.
func (b *Broker) Watch(name Name, group string) {
	l := b.limiterOf(name)
	l.change(func() {
		if l.desk.rule.OnNode == 0 { // no try has waited on this node, so the keeper would never answer
			return
		}
		g := l.desk.group(group)
		g.watched = true
		l.desk.changed.join(g)
	})
}

// Blocked reports whether the node has had no permit of a group since Watch.
func (b *Broker) Blocked(name Name, group string) bool {
	l := b.limiterOf(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.desk.groups[group]
	return g != nil && g.watched
}
