package gossip

import (
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcore/ringcore/dataplane/internal/meter"
)

// GossipFigures are this node's gossip statistics. They are counted here because go-metrics, to
// which memberlist reports, is global and a process may run several nodes.
type GossipFigures struct {
	Alive  int // nodes taken for alive, this one included
	Health int // memberlist's health score: 0 is healthy, higher means slower to respond
	Queued int // epoch broadcasts still to be sent

	Gone       uint64                // nodes that left or were taken for dead
	Failed     uint64                // probes with no direct or indirect answer: the node becomes suspect
	TCPOnly    uint64                // probes that were answered by TCP, and not by UDP
	Suspected  uint64                // times that others suspected this node, or took it for dead
	Exchanges  uint64                // full state exchanges with another node
	Probes     [meter.Buckets]uint64 // histogram of directly answered probes; see BucketLimit
	ProbesTook float64               // their total time, in seconds

	PacketsIn, PacketsOut, BytesIn, BytesOut uint64 // of UDP
}

// counters guards the GossipFigures that are counted.
type counters struct {
	mu      sync.Mutex
	figures GossipFigures
}

func (c *counters) update(change func(*GossipFigures)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.figures)
}

// Figures returns this node's gossip statistics.
func (g *Gossip) Figures() (x GossipFigures) {
	g.delegate.counters.update(func(f *GossipFigures) { x = *f })
	x.Alive, x.Health, x.Queued = g.list.NumMembers(), g.list.GetHealthScore(), g.delegate.broadcasts.NumQueued()
	return x
}

// countLog counts events that memberlist only logs. TestGossipOfThree detects a change of wording.
func (c *counters) countLog(text string) {
	switch {
	case strings.HasSuffix(text, "has failed, no acks received"):
		c.update(func(f *GossipFigures) { f.Failed++ })
	case strings.Contains(text, "over TCP but UDP probes failed"):
		c.update(func(f *GossipFigures) { f.TCPOnly++ })
	case strings.HasPrefix(text, "Refuting a suspect message"), strings.HasPrefix(text, "Refuting a dead message"):
		c.update(func(f *GossipFigures) { f.Suspected++ })
	}
}

// AckPayload implements memberlist.PingDelegate: a node answers a probe with nothing.
func (d *delegate) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate.
func (d *delegate) NotifyPingComplete(_ *memberlist.Node, took time.Duration, _ []byte) {
	d.counters.update(func(f *GossipFigures) { f.Probes[meter.BucketOf(took)]++; f.ProbesTook += max(0, took).Seconds() })
}
