package gossip

import (
	"strings"
	"sync/atomic"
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

// counters holds the counters behind GossipFigures.
type counters struct {
	gone, failed, tcpOnly, suspected, exchanges atomic.Uint64
	probes                                      [meter.Buckets]atomic.Uint64
	probeNanos                                  atomic.Uint64
	packetsIn, packetsOut, bytesIn, bytesOut    atomic.Uint64
}

// Figures returns this node's gossip statistics.
func (g *Gossip) Figures() GossipFigures {
	c := &g.delegate.counters
	x := GossipFigures{
		Alive: g.list.NumMembers(), Health: g.list.GetHealthScore(), Queued: g.delegate.broadcasts.NumQueued(),
		Gone: c.gone.Load(), Failed: c.failed.Load(), TCPOnly: c.tcpOnly.Load(), Suspected: c.suspected.Load(), Exchanges: c.exchanges.Load(),
		ProbesTook: time.Duration(c.probeNanos.Load()).Seconds(),
		PacketsIn:  c.packetsIn.Load(), PacketsOut: c.packetsOut.Load(), BytesIn: c.bytesIn.Load(), BytesOut: c.bytesOut.Load(),
	}
	for i := range x.Probes {
		x.Probes[i] = c.probes[i].Load()
	}
	return x
}

// countLog counts events that memberlist only logs. TestGossipOfThree detects a change of wording.
func (c *counters) countLog(text string) {
	switch {
	case strings.HasSuffix(text, "has failed, no acks received"):
		c.failed.Add(1)
	case strings.Contains(text, "over TCP but UDP probes failed"):
		c.tcpOnly.Add(1)
	case strings.HasPrefix(text, "Refuting a suspect message"), strings.HasPrefix(text, "Refuting a dead message"):
		c.suspected.Add(1)
	}
}

// AckPayload implements memberlist.PingDelegate: a node answers a probe with nothing.
func (d *delegate) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate.
func (d *delegate) NotifyPingComplete(_ *memberlist.Node, took time.Duration, _ []byte) {
	d.counters.probes[meter.BucketOf(took)].Add(1)
	d.counters.probeNanos.Add(uint64(max(0, took)))
}
