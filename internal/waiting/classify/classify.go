// Package classify makes the [waiting.Ticket] of a command or a query. It is the only place that reads a call in order to
// tell who is asking, and whether the call may be refused.
package classify

import (
	"hash/maphash"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/waiting"
)

// BulkBatch are the flags of a batch of commands that is bulk work. Older nodes ignore CallBlind in a batch.
const BulkBatch = wire.CallBatch | wire.CallBlind

// Request is what is known of a call where it enters.
type Request struct {
	Op         wire.Op
	Service    uint32
	Info       *wire.ServiceInfo // the zero value in a client, which does not know the service
	Partition  uint16            // it stands in for the key of a call that has none
	Call       *wire.Call
	Connection any // comparable; nil for a caller in this process
}

// seed differs between processes, so that no caller can choose names that share an account with another's.
var seed = maphash.MakeSeed()

// inProcess is the caller of all requests that have neither an end user nor a connection.
var inProcess = waiting.ID(maphash.String(seed, "in process"))

// Ticket returns that of r, without a deadline.
func (r Request) Ticket() waiting.Ticket {
	service := maphash.Comparable(seed, r.Service)
	t := waiting.Ticket{Service: waiting.ID(service), Caller: inProcess, Class: r.class()}
	t.Retry = r.Op == wire.OpCommand && r.Call.Age > 0
	if user := header.UserOf(r.Call.Body); user != nil {
		t.EndUser = true
		t.Caller = waiting.ID(maphash.Bytes(seed, user))
	} else if r.Connection != nil {
		t.Caller = waiting.ID(maphash.Comparable(seed, r.Connection))
	}
	t.Method = waiting.ID(service >> 32)
	if r.Info.NamesMethods {
		name, _, _ := header.Method(r.Call.Body)
		t.Method += waiting.ID(maphash.Bytes(seed, name))
	}
	t.Key = t.Service + r.key()
	return t
}

func (r Request) key() waiting.ID {
	if len(r.Call.Key) == 0 {
		return waiting.ID(maphash.Comparable(seed, r.Partition))
	}
	return waiting.ID(maphash.Bytes(seed, r.Call.Key) + maphash.String(seed, r.Call.Bucket)>>32)
}

func (r Request) class() waiting.Class {
	flags := r.Call.Flags
	switch {
	case r.Op != wire.OpCommand:
		return waiting.Call
	case flags&wire.CallRestore != 0, flags&BulkBatch == BulkBatch:
		return waiting.Bulk
	case flags&wire.CallDeliver != 0:
		return waiting.Deferred
	case flags&wire.CallBatch == 0 && r.Info.Ends != nil && r.Info.Ends(r.Call.Body):
		return waiting.Ending
	}
	return waiting.Call
}
