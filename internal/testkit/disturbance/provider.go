package disturbance

import (
	"errors"
	"sync"
	"time"
)

var outages = []Row{
	{Name: "provider is down", Kind: Outages, Needs: Releases, Lasts: 35 * time.Second, begin: func(s *scene) {
		s.program.Provider.set(down, "")
	}},
	{Name: "calls of the provider hang", Kind: Outages, Needs: Releases, Lasts: 15 * time.Second, begin: func(s *scene) {
		s.program.Provider.set(hanging, "")
	}},
	{Name: "slow tasks on a worker", Kind: Outages, Hits: Worker, Needs: Releases, Lasts: 2 * time.Minute, begin: func(s *scene) {
		s.program.Provider.set(slow, s.worker.Name())
	}},
}

// SlowCall is how long a call takes while the provider is slow.
const SlowCall = 90 * time.Second

var errProviderDown = errors.New("the provider is down")

type condition int

const (
	sound condition = iota
	down
	hanging
	slow
)

// Provider is the way to a system outside the cluster, which tasks call. The zero value works.
type Provider struct {
	mu        sync.Mutex
	condition condition
	slowFor   string          // the worker whose calls are slow
	hung      []chan struct{} // one for each call that hangs
}

// Connect is the first thing that a task does. worker is empty on a node. Connect returns how long the call then takes, which
// is normally usual.
//
// It takes no context, like a client that ignores it. If it hangs, it does so until the test ends or waits for a
// node to leave, and the provider never sees that call.
func (p *Provider) Connect(worker string, usual time.Duration) (time.Duration, error) {
	p.mu.Lock()
	condition, slowFor := p.condition, p.slowFor
	released := make(chan struct{})
	if condition == hanging {
		p.hung = append(p.hung, released)
	}
	p.mu.Unlock()
	switch {
	case condition == hanging:
		<-released
		return 0, errProviderDown
	case condition == down:
		return 0, errProviderDown
	case condition == slow && worker == slowFor:
		return SlowCall, nil
	}
	return usual, nil
}

func (p *Provider) set(c condition, slowFor string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.condition, p.slowFor = c, slowFor
}

// release lets the calls that hang return.
func (p *Provider) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.condition = sound
	for _, released := range p.hung {
		close(released)
	}
	p.hung = nil
}
