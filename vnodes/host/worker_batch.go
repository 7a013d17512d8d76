package host

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// maxBatchWrites bounds the bytes that a batch writes. Short commands may rewrite long records.
const maxBatchWrites = 256 << 10

// runBatch runs the commands of a call with wire.CallBatch as one. If any fails, nothing is written
// and the sender runs them separately.
func (x *running) runBatch(user vnodes.Vnode) error {
	x.reply = make([]byte, 0, 32)
	for rest := x.r.Call.Body; len(rest) > 0; {
		var c wire.BatchedCall
		var ok bool
		if rest, ok = c.Cut(rest); !ok || c.Partition != x.r.Partition {
			return wire.Errorf(wire.Refused, "the batch is malformed")
		}
		reply, err := user.Command(x.tx.user(x.r.Call.Bucket, c.Key), c.Body)
		if err != nil || x.tx.err() != nil || storage.MaxEncodedSize(x.tx.writes) > maxBatchWrites {
			x.tx.handle.Call().Err = nil // else it would be the result of every command
			return wire.Errorf(wire.Refused, "a command of the batch has failed or writes too much")
		}
		x.reply = (&wire.BatchedReply{Body: reply}).Append(x.reply)
	}
	return nil
}

// Follows returns the leader that this node's replica of p follows; "" if it leads or knows none.
func (m *Manager) Follows(service uint32, p ring.Partition) ring.NodeID {
	v := m.services[service].vnodes[p].Load()
	if v == nil || v.group.Load() == nil {
		return ""
	}
	g := v.group.Load()
	g.mu.Lock()
	defer g.mu.Unlock()
	if i, members := g.view.leader, g.core.Config().Members; i >= 0 && i < len(members) && i != g.core.Self() {
		return members[i].Node
	}
	return ""
}
