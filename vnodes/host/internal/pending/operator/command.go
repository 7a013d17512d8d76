package operator

import (
	"strconv"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// An operator's command has wire.CallDeliver, and one of these bodies:
//
//	'R' key           retries the parked call under key
//	'X' key           drops the call under key; older versions do that only if it is parked
//	'P' owner | key   parks the pending call under key. The owner is the command's own
//	'N'               does nothing: see Probe
const (
	opRetry   = 'R'
	opDrop    = 'X'
	opPark    = 'P'
	opNothing = 'N'
)

// Unpark returns the command that tries a parked call again, or drops it.
func Unpark(c *calls.Call, drop bool) wire.Call {
	if drop {
		return commandFor(c.Owner, append([]byte{opDrop}, c.RecordKey()...))
	}
	return commandFor(c.Owner, append([]byte{opRetry}, c.RecordKey()...))
}

// Withdraw returns the command that parks or drops a pending call of partition p.
func Withdraw(c *calls.Call, drop bool, r *ring.Ring, p ring.Partition) wire.Call {
	o := c.Owner
	if c.Lane.IsOutbox() { // its owner is its target
		o = ownerIn(r, p)
	}
	if drop {
		return commandFor(o, append([]byte{opDrop}, c.RecordKey()...))
	}
	return commandFor(o, append(o.Append([]byte{opPark}), c.RecordKey()...))
}

// Probe returns a command for the leader of partition p that does nothing.
func Probe(r *ring.Ring, p ring.Partition) wire.Call {
	return commandFor(ownerIn(r, p), []byte{opNothing})
}

func commandFor(o hidden.Owner, body []byte) wire.Call {
	return wire.Call{Bucket: o.Bucket, Key: o.Key, Flags: wire.CallDeliver, Body: body}
}

// ownerIn finds a key of partition p, in about as many guesses as there are partitions.
func ownerIn(r *ring.Ring, p ring.Partition) hidden.Owner {
	for n := int64(0); ; n++ {
		key := strconv.AppendInt(nil, n, 36)
		if r.Locate("", key) == p {
			return hidden.Owner{Key: key}
		}
	}
}
