package permits

// Watch makes the node ask for one permit of a group, even if no task waits for it. With Blocked, a workflow's batch
// can thus learn when the group can run again, without spending part of its concurrency on a waiting try. The permit
// goes to a task if one waits by then, and is otherwise given back.
func (b *Broker) Watch(name Name, group string) {
	l := b.limiterOf(name)
	l.change(func() {
		if l.desk.rule.OnNode == 0 { // no task has set the rule here yet, so the keeper would never grant the permit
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
