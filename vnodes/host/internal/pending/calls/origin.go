package calls

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A restore may bring back a timer that has run. The tasks that it starts again must have the IDs that they had, or
// the other system does their work twice. So such a task has a Name, which follows from the timer and from how many
// tasks that has started before, and its run's ID follows from the Name. Its result passes the Name on in the same way.

// Origin is the timer or result whose command is running. The zero value stands for any other command.
type Origin struct {
	of      []byte // what a restore keeps of the call
	started uint64 // tasks, so far
}

func originOf(c *Call) Origin {
	of := wire.AppendString(append(make([]byte, 0, 24+len(c.Name)), byte(c.Kind)), c.Name)
	switch {
	case c.Kind == Result && c.Name != "": // its ID is new each time that its task is started
		return Origin{of: of}
	case c.Kind == Result || c.Kind == Timer:
		return Origin{of: hidden.AppendNumbers(of, c.ID)}
	}
	return Origin{}
}

// Cause is vnodes.Memo.Cause for the command of c.
func (c *Call) Cause() uint64 {
	if c.Kind == Result && c.Name != "" {
		return xxhash.Sum64String(c.Name)
	}
	if c.Kind == Message && c.FirstDue != 0 {
		return c.FirstDue
	}
	return cmp.Or(c.Number, c.ID)
}

// Due is vnodes.Memo.Due for the command of c. An ID is the time at which the call was made, or has first failed.
func (c *Call) Due() int64 {
	switch {
	case c.FirstDue != 0:
		return int64(c.FirstDue)
	case c.Kind == Timer && c.Error == "":
		return int64(max(c.Time, c.ID))
	case c.Kind == Timer, c.Kind == Message:
		return int64(c.Cause())
	}
	return 0
}

// KeepDue must be called before c gets another ID or Time, as when it fails, is parked, or waits for its method. A handler
// orders a call among others by Due. If a retry changed that, an old cancel of a workflow would hit a later run.
func (c *Call) KeepDue() { c.FirstDue = uint64(c.Due()) }

// NextName returns the Name of the next task that the command starts; empty if it has no origin.
func (o *Origin) NextName() string {
	if o == nil || o.of == nil {
		return ""
	}
	o.started++
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(o.of, o.started))
	return hex.EncodeToString(sum[:16])
}

// RunID returns the ID of the runs of a task of a service. It does not depend on the partition, so it outlasts a
// restore into another ring.
func (c *Call) RunID(service string) string {
	text := c.Owner.Append(wire.AppendString(make([]byte, 0, 128), service))
	if c.Name == "" {
		text = hidden.AppendNumbers(text, c.ID)
	}
	sum := sha256.Sum256(append(text, c.Name...))
	return hex.EncodeToString(sum[:16])
}
