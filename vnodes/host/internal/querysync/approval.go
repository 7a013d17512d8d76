package querysync

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Approval is a log's consent to the reply of an exact query, which is obtained while the query still runs.
//
// Usually the log is asked when the handler has returned. It has a majority confirm that this replica still leads, and
// commits the query's time if the reply rests on something having expired. A query that outlives its vnode has no log left
// to ask. But both depend only on the term and the time of its snapshot. So an empty reply that rests on that time is sent
// through the log beforehand, with the Approval as its Replier. If that passes, any reply from the snapshot would.
type Approval struct{ state atomic.Int32 }

const (
	unasked int32 = iota
	asked
	granted
	denied // the replica has lost the lead, so the query must run again in any case
)

// Obtain calls ask, unless the log has been asked already. It reports whether the log has decided.
func (a *Approval) Obtain(ask func()) (decided bool) {
	if first := a.state.CompareAndSwap(unasked, asked); first {
		ask()
	}
	return a.state.Load() >= granted
}

// Reply implements wire.Replier.
func (a *Approval) Reply(code wire.Code, _ uint64, _ []byte) {
	switch code {
	case wire.OK:
		a.state.Store(granted)
	case wire.NotLeader:
		a.state.Store(denied)
	default:
		a.state.Store(unasked)
	}
}

// Granted reports whether the query may reply without asking the log.
func (a *Approval) Granted() bool { return a.state.Load() == granted }
