package calls

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A partition that fills up turns new work away first, and what ends work last. Each limit leaves room for what the
// one before it has let in.
const (
	// MaxPending is the backlog at which callers add no more calls, and the size at which one chain stops growing.
	MaxPending = 64 << 20
	// maxArrived is the size of the calls outside the outboxes at which messages that would add to those stay with their
	// senders. Outboxes do not count: two full partitions could otherwise not take each other's messages.
	maxArrived = 4 * MaxPending
	// maxGrown is the backlog at which no chain grows.
	maxGrown = 6 * MaxPending
	// maxReserve is the backlog at which Tx.UseReserve no longer helps a caller.
	maxReserve = 8 * MaxPending
	// maxRetried is the size of all work, with the large chains, at which an operator's retry no longer lets a chain grow.
	maxRetried = 16 * MaxPending
)

// Limit says which limit holds for the calls that a command adds.
type Limit uint8

// The limits, by the kind of command.
const (
	Unlimited   Limit = iota // the toolkit, which moves calls or answers them
	ForCaller                // a caller's command
	ForReserve               // a caller's command that continues or ends work
	ForArrival               // a message that its sender still has
	ForRetried               // see Call.RetriedRunaway
	ForDeferred              // any other deferred command
)

// The causes for which a deferred command may add no call.
var (
	ErrNoRoom  = errors.New("the message waits with its sender")
	ErrRunaway = errors.New("look for a handler that multiplies its calls")
)

// A retention timer deletes what its key has kept. It stands for stored data and not for work, so it is no backlog.
const (
	retentionSuffix = ".forget"
	maxRetention    = 128 // bytes of its command
)

func (c *Call) isRetention() bool {
	return c.Kind == Timer && c.Lane == hidden.Queue && len(c.Body) <= maxRetention && strings.HasSuffix(c.Name, retentionSuffix)
}

// isWork reports whether the limits apply to c.
func (c *Call) isWork() bool { return c.Kind != Chore && !c.isRetention() }

// Backlog is the bytes that count towards MaxPending: all but those of retention timers, large chains and large groups.
func (c Counts) Backlog() int64 {
	return max(c.Bytes-c.retained-c.chains.large()-c.groups.upTo(c.Bytes), 0)
}

// Fullness is the used share of the room that callers have: in the partition, or in its largest group if that is less.
func (c Counts) Fullness() float64 {
	return float64(c.besideGroupsOf(c.groups.largest()).Backlog()) / MaxPending
}

// TakesMessages reports whether the partition has room for the calls that messages leave there.
func (c Counts) TakesMessages() bool {
	return c.Bytes-c.retained-c.outgoing-c.groups.upTo(c.Bytes) <= maxArrived
}

// Replaceable reports whether c's command may always add one call in its place. The answer takes the place of a question.
func (c *Call) Replaceable() bool { return !c.OfTry && !c.isQuestion() }

// admit returns why the command may not add c, which continues a chain and whose record has that size; nil if it may.
func (store Store) admit(s *state, c *Call, ch Chain, size int) error {
	if store.Limit == Unlimited || !c.isWork() {
		return nil
	}
	freed := store.freed()
	switch {
	case store.Limit == ForArrival && !c.Lane.IsOutbox() && !s.TakesMessages():
		return fmt.Errorf("%w: %w", s.overload(maxArrived), ErrNoRoom)
	case size <= freed:
		return nil
	case store.Limit == ForReserve:
		return s.admitCaller(maxReserve)
	case store.Limit == ForCaller && freed > 0: // it replaces a smaller call
		return s.admitCaller(2 * MaxPending)
	case store.Limit == ForCaller:
		return s.admitCaller(MaxPending)
	case freed > 0, store.Limit == ForRetried && s.Bytes-s.retained <= maxRetried:
		return nil
	case c.Kind == Timer && c.Name == runcalls.Resume: // a run has one at most, and needs it to wait for room
		return nil
	}
	return s.admitGrowth(ch)
}

// growthMargin is the room that MayGrow leaves to calls which cannot wait, such as the cancels of a run's children.
const growthMargin = 4 << 20

// MayGrow reports whether a deferred command can add calls to its chain, and stay clear of the limits of admitGrowth.
// Unless task is nil, it returns the next of those calls, which must also have room in its group.
func (store Store) MayGrow(task func() []byte) bool {
	s := store.state()
	if sizes(s.chains[:]).of(store.Chain) > MaxPending-growthMargin || s.Backlog() > maxGrown-growthMargin {
		return false
	}
	if task == nil || s.hasRoomInGroupOf(s.groups.largest()) {
		return true
	}
	g, limited := store.Groups.LimitedGroup(task())
	return !limited || s.hasRoomInGroupOf(sizes(s.groups).of(Chain{Root: g.root()}))
}

// hasRoomInGroupOf is MayGrow for a group of that size, which stands for the chain of its tasks.
func (c Counts) hasRoomInGroupOf(size int64) bool {
	return size <= MaxPending-growthMargin && c.besideGroupsOf(size).Backlog() <= maxGrown-growthMargin
}

func (store Store) freed() int {
	if store.Freed == nil {
		return 0
	}
	return *store.Freed
}

func (s *state) admitCaller(limit int64) error {
	if s.Backlog() <= limit {
		return nil
	}
	return wire.Errorf(wire.Overload, "%s: try again when some have run, and look for parked calls and paused services", s.overload(limit).Message)
}

// admitGrowth refuses a deferred command that leaves more calls than it has found, if its chain or the backlog is too large.
func (s *state) admitGrowth(ch Chain) error {
	switch {
	case sizes(s.chains[:]).of(ch) > MaxPending:
		return fmt.Errorf("%w that descend from one command: %w", s.overload(MaxPending), ErrRunaway)
	case s.Backlog() > maxGrown:
		return fmt.Errorf("%w: %w", s.overload(maxGrown), ErrRunaway)
	}
	return nil
}

func (c *Call) failedToGrow() bool { return strings.HasSuffix(c.Error, ErrRunaway.Error()) }

// RetriedRunaway reports whether an operator has retried c, which was parked because its chain might not grow. It may then
// grow once. Parked calls keep their chain over its limit, so a large fan-out could otherwise never finish.
func (c *Call) RetriedRunaway() bool { return c.Tries == 0 && c.failedToGrow() }

// stillRunaway returns why c would again fail to grow its chain; nil if it may succeed. Such calls are many, and one that
// is run and undone takes a whole step.
func (store Store) stillRunaway(c *Call) error {
	if c.Tries == 0 || !c.failedToGrow() {
		return nil
	}
	s := store.state()
	return s.admitGrowth(c.Chain)
}

func (s *state) overload(limit int64) *wire.Error {
	return wire.Errorf(wire.Overload, "partition %d has over %d MiB of timers, messages and tasks", s.partition, limit>>20)
}

// free adds the size of a call that the command has deleted to Freed, or takes off that of one it has added.
func (store Store) free(c *Call, size int) {
	if store.Freed != nil && c.isWork() {
		*store.Freed = max(*store.Freed+size, 0)
	}
}
