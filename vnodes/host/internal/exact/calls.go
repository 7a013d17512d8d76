package exact

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// outcome is how a command has ended. An entry's data is its outcome, then its writes:
//
//	u64 call id | u8 retry | u8 code | uvarint len, reply | writes
type outcome struct {
	id    uint64
	retry bool // it ran as a retry, so the original may still arrive
	code  wire.Code
	reply []byte
}

const (
	maxKeptReply = 4 << 10         // a longer one is not repeated
	callsTime    = 5 * time.Second // outcomes are kept for at least this long,
	callsBytes   = 1 << 20         // or this many bytes of them for each group
	callsSkew    = 2 * clock.MaxAhead
)

func entryData(o outcome, writes []storage.Write) []byte {
	if len(o.reply) > maxKeptReply {
		o.code = wire.Maybe
		o.reply = []byte("the command has run, but its reply was lost and was too long to be kept")
	}
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 12+len(o.reply)+storage.MaxEncodedSize(writes)), o.id)
	b = append(b, 0, byte(o.code))
	if o.retry {
		b[8] = 1
	}
	return storage.AppendWrites(wire.AppendBytes(b, o.reply), writes)
}

// parseOutcome reads the first outcome of b; false if there is none.
func parseOutcome(b []byte) (o outcome, rest []byte, ok bool) {
	if len(b) < 10 {
		return o, nil, false
	}
	o = outcome{id: binary.BigEndian.Uint64(b), retry: b[8] != 0, code: wire.Code(b[9])}
	o.reply, rest, ok = wire.CutBytes(b[10:])
	return o, rest, ok
}

// recentCalls holds the outcomes of a group's latest applied entries, so that a retried command does
// not run twice. Retries are rare, so it is two generations of bytes and has no index.
type recentCalls journal.Calls

func (c *recentCalls) add(e *consensus.Entry) {
	o, rest, ok := parseOutcome(e.Data)
	if !ok || o.id == 0 {
		return
	}
	if len(c.New.Outcomes) > callsBytes || len(c.New.Outcomes) > 0 && e.Time > c.New.First+clock.Span(callsTime) {
		c.rotate()
	}
	b := &c.New
	b.Outcomes = append(b.Outcomes, e.Data[:len(e.Data)-len(rest)]...)
	b.First = cmp.Or(b.First, e.Time)
	b.Last = e.Time
	if o.retry {
		if b.Retries == nil {
			b.Retries = make(map[uint64]bool)
		}
		b.Retries[o.id] = true
	}
}

func (c *recentCalls) rotate() {
	c.Since = max(c.Since, c.Old.Last)
	c.Old = c.New
	c.New = journal.CallBatch{}
}

// forget drops a generation if all entries are older than t.
func (c *recentCalls) forget(t uint64) {
	if max(c.Old.Last, c.New.Last) < t {
		c.rotate()
	}
}

func (c *recentCalls) empty() bool { return len(c.New.Outcomes)+len(c.Old.Outcomes) == 0 }

func (c *recentCalls) retried(id uint64) bool { return c.New.Retries[id] || c.Old.Retries[id] }

func (c *recentCalls) find(id uint64) (outcome, bool) {
	for _, b := range [][]byte{c.New.Outcomes, c.Old.Outcomes} {
		for o, rest, ok := parseOutcome(b); ok; o, rest, ok = parseOutcome(rest) {
			if o.id == id {
				return o, true
			}
		}
	}
	return outcome{}, false
}

// covers reports whether c would have a command that was first sent at t.
func (c *recentCalls) covers(t time.Time) bool { return c.Since < clock.Time(t.Add(-callsSkew)) }

// clone returns a copy that later changes of c leave alone.
func (c *recentCalls) clone() journal.Calls {
	d := journal.Calls(*c)
	d.New.Outcomes = slices.Clip(c.New.Outcomes)
	d.New.Retries = maps.Clone(c.New.Retries)
	return d
}
