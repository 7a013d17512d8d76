package calls

import (
	"encoding/binary"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// MarkTime is the Time of all marks. It is later than any result of hidden.Time.
const MarkTime = 1 << 62

// Mark says that the run of a key needs an operator; see vnodes.Tx.MarkRun.
//
// It is stored as a chore that is never due. So a partition's marks lie together at the end of its queue, however many
// other runs it keeps, and an older release moves them with their keys and otherwise ignores them.
//
//	uvarint len, workflow | uvarint len, state | uvarint len, method | until u64
type Mark struct {
	Workflow, State, Method string
	Until                   uint64 // it does not count from then on: an older release ends a run and leaves its mark
}

func markOf(o hidden.Owner) Call {
	return Call{Lane: hidden.Queue, Time: MarkTime, ID: 1, Owner: o, Kind: Chore}
}

// IsMark reports whether c holds a Mark.
func (c *Call) IsMark() bool { return c.Kind == Chore && c.Time == MarkTime }

// Mark returns the mark that c holds.
func (c *Call) Mark() (Mark, error) {
	workflow, rest, ok1 := wire.CutBytes(c.Body)
	state, rest, ok2 := wire.CutBytes(rest)
	method, rest, ok3 := wire.CutBytes(rest)
	if !ok1 || !ok2 || !ok3 || len(rest) < 8 {
		return Mark{}, errDamaged
	}
	return Mark{Workflow: string(workflow), State: string(state), Method: string(method), Until: binary.BigEndian.Uint64(rest)}, nil
}

// SetMark replaces the owner's mark.
func (store Store) SetMark(o hidden.Owner, m Mark) error {
	c := markOf(o)
	for _, text := range []string{m.Workflow, m.State, m.Method} {
		c.Body = wire.AppendString(c.Body, Shorten(text))
	}
	c.Body = hidden.AppendNumbers(c.Body, m.Until)
	store.Tx.Put(c.RecordKey(), c.Value())
	return store.Tx.Err()
}

// DeleteMark deletes the owner's mark, if it has one.
func (store Store) DeleteMark(o hidden.Owner) error {
	c := markOf(o)
	if key := c.RecordKey(); store.Has(string(key)) {
		store.Tx.Delete(key)
	}
	return store.Tx.Err()
}
