package cut

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// SetRoom limits the bytes of the archive's tails.
func (c *Part) SetRoom(bytes int64) { c.archiveRoom.Store(bytes) }

// Room is how many bytes the archive's tails may still take.
func (c *Part) Room() int64 { return c.archiveRoom.Load() }

// PartOf returns the part that observes v.
func PartOf(v *slot.Vnode) *Part { return slot.StateOf[observer](v).part }

// SetLogs replaces the logs, before the first round.
func (c *Part) SetLogs(logs Logs) { c.logs = logs }
