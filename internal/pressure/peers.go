package pressure

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ReportEvery is how often a node tells its peers of a limited share.
	ReportEvery = 100 * time.Millisecond
	reportLasts = 2 * time.Second
)

// Report is what a node tells its peers, as JSON.
type Report struct {
	Node  string `json:"node"`
	Share Rate   `json:"share"`
}

// peers has the shares of the other nodes whose disks limit writes.
type peers struct {
	any atomic.Bool

	mu     sync.Mutex
	shares map[string]peerShare // by node id
}

type peerShare struct {
	rate  Rate
	heard time.Time
}

// Hear takes a peer's report.
func (v *Valve) Hear(r Report) {
	p := &v.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shares == nil {
		p.shares = make(map[string]peerShare)
	}
	p.shares[r.Node] = peerShare{r.Share, time.Now()}
	if r.Share >= Unlimited {
		delete(p.shares, r.Node)
	}
	p.any.Store(len(p.shares) > 0)
}

// ShareOf is the Share that a peer has reported lately; Unlimited if it has not.
func (v *Valve) ShareOf(node string) Rate {
	p := &v.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	if share, ok := p.shares[node]; ok && time.Since(share.heard) < reportLasts {
		return share.rate
	}
	return Unlimited
}

func (p *peers) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.shares, func(_ string, share peerShare) bool { return time.Since(share.heard) >= reportLasts })
	p.any.Store(len(p.shares) > 0)
}
