package worker

import (
	"maps"
	"strconv"
	"sync"

	"github.com/ringcore/ringcore/internal/services/work"
)

// ignored is the arguments without which tries have run, until a poll has told a node of them.
type ignored struct {
	mu     sync.Mutex
	byTask map[string]string
}

// Ignoring implements taskcall.OnWorker.
func (t *try) Ignoring(argument string) {
	if work.CheckName("argument", argument) != nil { // JSON allows any name
		argument = strconv.QuoteToASCII(argument)
		argument = argument[:min(len(argument), work.MaxName)]
	}
	all := &t.p.ignored
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTask == nil {
		all.byTask = make(map[string]string)
	}
	all.byTask[t.Task] = argument
}

// untold returns the value for work.Poll.Ignored.
func (all *ignored) untold() map[string]string {
	all.mu.Lock()
	defer all.mu.Unlock()
	return maps.Clone(all.byTask)
}

// noteTold forgets what an answered poll has had.
func (all *ignored) noteTold(told map[string]string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byTask, func(task, argument string) bool { return told[task] == argument })
}
