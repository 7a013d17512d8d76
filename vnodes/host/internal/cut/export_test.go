package cut

import (
	"context"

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

// PollOnly takes the first step of a round, as a member does that is too late for the others.
func (c *Part) PollOnly(ctx context.Context, f Follower, token string) error {
	s, err := c.open(&opening{Follower: f, Token: token, Partitions: c.slots.Ring().Q()})
	if err == nil {
		_, err = s.report(ctx, &ask{Step: stepPoll, Begin: true})
	}
	return err
}
