package transport

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
)

// trips are the round-trip times of a link's last pings.
type trips struct {
	last [8]time.Duration
	n    int // so far
}

// usual is the second longest. That ignores one outlier, and shows a link that loses packets.
func (t trips) usual() time.Duration {
	slices.Sort(t.last[:])
	return t.last[len(t.last)-2]
}

// withLatency adds the link's latency to the age of a command that is a retry, so that it looks no younger than it is.
func (l *link) withLatency(command []byte) []byte {
	if !hasAge(command) {
		return command
	}
	call, err := wire.ParseCall(command)
	if err != nil {
		return command
	}
	call.Age += l.latency.Bound()
	return wire.AppendCall(make([]byte, 0, len(command)), &call)
}

// hasAge reads one flag of an encoded wire.Call. Parsing it all would cost each forwarded command an allocation.
func hasAge(call []byte) bool {
	const flagsAt, aged = 2, 1 << 6
	_, afterBucket, _ := wire.CutBytes(call)
	_, afterKey, _ := wire.CutBytes(afterBucket)
	return len(afterKey) > flagsAt && afterKey[flagsAt]&aged != 0
}

// noteTrip records a ping that had so many bytes before it, in both directions. One that may have queued lengthens no wait.
func (l *link) noteTrip(took time.Duration, before int64) {
	table, node := l.peer.own.trips, l.peer.node
	queued := before > backlog.Small && took > table.To(node)
	if !queued {
		table.Note(node, took)
	} else if table.To(node) >= roundtrip.Far { // a queue shows no fault of such a link
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trips.last[l.trips.n%len(l.trips.last)] = took
	l.trips.n++
}

// Trips returns the recent round-trip time to each connected node that has answered several pings.
func (p *Peers) Trips() map[ring.NodeID]time.Duration {
	all := make(map[ring.NodeID]time.Duration)
	for _, x := range p.list() {
		if t := x.trips(); t.n >= 2 {
			all[x.node] = t.usual()
		}
	}
	return all
}

func (p *peer) trips() trips {
	p.mu.Lock()
	l := p.link
	p.mu.Unlock()
	if l == nil {
		return trips{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trips
}
