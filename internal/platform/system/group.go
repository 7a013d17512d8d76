package system

import "sync"

// Group is the goroutines of one owner. Unlike with a sync.WaitGroup, anybody may try to add one while the owner
// closes. The zero value is open.
type Group struct {
	running sync.WaitGroup

	mu      sync.RWMutex // held to add a goroutine, so that none starts after Stop
	stopped bool
}

// Go runs fn on a goroutine that Close waits for. After Stop or Close it does not, and returns false.
func (g *Group) Go(fn func()) bool {
	if !g.Enter() {
		return false
	}
	go func() {
		defer g.Leave()
		fn()
	}()
	return true
}

// Enter makes Close wait for the calling goroutine, until Leave. After Stop or Close it does not, and returns false.
func (g *Group) Enter() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.stopped {
		g.running.Add(1)
	}
	return !g.stopped
}

// Leave ends a successful Enter.
func (g *Group) Leave() { g.running.Done() }

// Stop refuses new goroutines from now on. Telling the running ones to end is the owner's job.
func (g *Group) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
}

// Close stops the group and waits for its goroutines. It may be called more than once.
func (g *Group) Close() {
	g.Stop()
	g.running.Wait()
}
