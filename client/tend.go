package client

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// hungAfter and probeTimeout grow with the round trip. The other times are intervals and thresholds, and wait for no node.
const (
	tendEvery = 50 * time.Millisecond
	pingAfter = 250 * time.Millisecond // silence of either side, while a caller waits, after which a node is pinged
	hungAfter = 900 * time.Millisecond // silence of the node after which its connection is closed

	isolatedTicks = 40                    // ticks for which a node that is disconnected from the others is avoided
	measureTicks  = 20                    // busy ticks between measurements of round-trip times
	farTrip       = 20 * time.Millisecond // the least round-trip time of a distant node
	leadTrip      = 2 * time.Millisecond  // farTrip for Client.first's choice of a coordinator
	farTimes      = 4                     // a distant node is this many times slower than another replica

	probeFirst   = 100 * time.Millisecond // until a node that failed is asked whether it is back; doubles with each failure
	probeMost    = 500 * time.Millisecond
	probeTimeout = time.Second
)

// tend disconnects silent nodes and probes failed ones in the background, so that no caller
// waits for that.
func (c *Client) tend() {
	ticker := time.NewTicker(tendEvery)
	defer ticker.Stop()
	var links []*link
	busy := 0 // ticks
	for {
		select {
		case <-c.ctx.Done():
			return
		case now := <-ticker.C:
			var asked bool
			links, asked = c.listen(links[:0])
			if asked {
				busy++
				if busy%measureTicks == 0 {
					measure(links)
				}
			}
			c.probeDown(now)
		}
	}
}

// listen checks the connections for silence while any caller waits. It checks all of them, so
// that a second hung node is known before it is tried. An idle client sends no pings. It returns
// the links, and whether any was in use since the last call.
func (c *Client) listen(links []*link) (all []*link, asked bool) {
	c.mu.Lock()
	for l := range c.links {
		links = append(links, l)
	}
	c.mu.Unlock()
	waits := false
	for _, l := range links {
		w, a := l.use()
		waits = waits || w
		asked = asked || a
	}
	for _, l := range links {
		l.tick(waits)
	}
	return links, asked || waits
}

// use reports whether an answer is awaited, and whether anything has been asked since the
// last time.
func (l *link) use() (waits, asked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	asked = l.asked
	l.asked = false
	l.mute++
	if len(l.calls) == 0 || l.last != l.told {
		l.mute = 0
		l.told = l.last
	}
	return len(l.calls)+len(l.awaits) > 0, asked
}

// measure pings the connections for short values. On the others, long replies would inflate the
// round-trip time.
func measure(links []*link) {
	for _, l := range links {
		if l.peer.short.link.Load() == l {
			l.ping(false)
		}
	}
}

// tick is called by tend every tendEvery. Silence is counted in ticks, so that a client that was
// itself suspended, and has unread replies, does not consider every node dead.
func (l *link) tick(waits bool) {
	if time.Duration(l.mute)*tendEvery >= pingAfter {
		l.ping(true) // keepalive: a node considers a silent caller gone
	}
	if l.heard.Swap(false) || !waits {
		l.quiet = 0
		return
	}
	l.quiet++
	switch silence := time.Duration(l.quiet) * tendEvery; {
	case silence == pingAfter:
		l.ping(false)
	case silence >= l.peer.wait(hungAfter, roundtrip.Silence):
		l.peer.failed() // before its callers hear of it and look for another
		l.fail(fmt.Errorf("not a byte came from %s for %v, although it was asked for a sign of life", l.peer.name, silence))
	}
}

// ping sends a ping, unless one is outstanding and again is false. No call waits for the reply;
// see pinged.
func (l *link) ping(again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || l.pinging != 0 && !again {
		return
	}
	l.last++
	if l.pinging == 0 {
		l.pinging = l.last
		l.pingedAt = time.Now()
	}
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpPing, ID: l.last, Sent: wire.SentAt(time.Since(l.client.born))}
	_ = l.out.Offer(&h, nil, false) // fails only if the link is breaking
}

// pinged reports whether id is the outstanding ping's, and its round-trip time. l.mu is held.
func (l *link) pinged(id uint64) (trip time.Duration, ok bool) {
	if id != l.pinging {
		return 0, false
	}
	l.pinging = 0
	return time.Since(l.pingedAt), true
}

// probeDown asks the nodes that failed whether they are back, each on a goroutine of its own.
func (c *Client) probeDown(now time.Time) {
	for _, p := range c.view.Load().order {
		if p.isolated.Load() > 0 {
			p.isolated.Add(-1)
		}
		if p.probeDue(now) && !c.goroutines.Go(func() { c.probe(p) }) {
			p.probed()
		}
	}
}

func (c *Client) probe(p *peer) {
	defer p.probed()
	if p.ask(wire.Header{Op: wire.OpPing}, p.wait(probeTimeout, roundtrip.Stream)).err != nil {
		p.failed()
	} else {
		p.answered()
	}
}
