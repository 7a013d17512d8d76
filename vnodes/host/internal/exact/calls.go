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
	retry bool // the command ran as a retry, so its delayed original may still arrive
	code  wire.Code
	reply []byte
}

const (
	maxKeptReply = 4 << 10         // a longer reply is not kept, and a retry of its command gets "maybe"
	callsTime    = 5 * time.Second // outcomes are kept for at least this long, unless callsBytes is reached
	callsBytes   = 1 << 20         // when a group's newer batch of outcomes exceeds this size, the older batch is dropped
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

// recentCalls holds the outcomes of a group's latest applied entries, so that a retried command does not run twice.
//
// When a leader fails, a caller cannot know whether its command was committed, and sends it to the next leader under the
// same id. Every entry carries its call's id and reply, so each replica learns them from the log, and can repeat the first
// reply. Raft's usual answer is a session for each client, which would have to be stored and expired in every partition.
// Here outcomes are simply forgotten after a few seconds. That is safe because Since says how far back the memory is
// complete. A retry that is not found runs only if it was first sent after that (see covers), and otherwise gets "maybe".
//
// Every command adds an outcome, and retries are rare. So the outcomes are appended to a byte slice without an index, and
// forgotten by dropping the older of two such slices.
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

// forget drops the older of the two batches, if all outcomes are from before the time t.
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

// covers reports whether c is sure to have the outcome of a command that was first sent at t, if that command has been
// applied. It allows for clocks that differ by callsSkew.
func (c *recentCalls) covers(t time.Time) bool { return c.Since < clock.Time(t.Add(-callsSkew)) }

// clone returns a copy that later changes of c leave alone.
func (c *recentCalls) clone() journal.Calls {
	d := journal.Calls(*c)
	d.New.Outcomes = slices.Clip(c.New.Outcomes)
	d.New.Retries = maps.Clone(c.New.Retries)
	return d
}
