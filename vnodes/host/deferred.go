package host

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/deferred"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/operator"
)

// DeferredStatus counts the deferred calls of a service, in this node's share of its partitions.
type DeferredStatus = deferred.Status

// Deferred returns the status of each service that can have deferred calls, by name.
func (m *Manager) Deferred() (all []DeferredStatus) {
	for _, svc := range m.env.Listed {
		if svc.Plain {
			all = append(all, m.deferred.Status(svc))
		}
	}
	slices.SortFunc(all, func(a, b DeferredStatus) int { return cmp.Compare(a.Service, b.Service) })
	return all
}

// WakeDeferred must follow a change of what Config.Paused reports, or of whether Config.Tries is held.
func (m *Manager) WakeDeferred() {
	m.deferred.Wake()
	m.leading.Wake()
}

// DeferredCall is a timer, a message or a task that has not run yet, or has failed.
type DeferredCall struct {
	ID     string // unique in its service
	Kind   string // timer, message, task, or result: the command that takes a task's result
	Bucket string
	Key    []byte
	Name   string    // of a timer, or a task that has one
	To     uint32    // of a message that is not delivered yet: the id of the service that it is for; else 0
	Time   time.Time // when it is due; of a parked call or an undelivered message, since when it is
	Tries  int       // that have failed
	Error  string    // of the last one
	Body   []byte    // the command, or the task

	call      calls.Call
	partition ring.Partition
}

// ListDeferred returns the body of a coverage query for a service's parked calls, or for all its others; with a key,
// only for the calls that are addressed to it. One replica is enough. ParseDeferred reads the items.
func ListDeferred(parked bool, key []byte) []byte { return calls.Listing(parked, key) }

// ListEarliest is ListDeferred for pending calls. Without a key, partitions may omit the timers that have not failed and
// are not among the earliest n calls. OmittedTimers reads the items that stand for those.
func (*Manager) ListEarliest(n int, key []byte) []byte {
	if n > calls.BriefCalls && len(key) == 0 {
		return calls.Listing(false, nil)
	}
	return calls.BriefListing(key)
}

// OmittedTimers returns for how many timers an item stands; false if the item is for ParseDeferred.
func (*Manager) OmittedTimers(it *wire.Item) (n int, ok bool) { return calls.Omitted(it) }

// ParseDeferred reads an item that partition p has answered ListDeferred with.
func ParseDeferred(p ring.Partition, it *wire.Item) (DeferredCall, error) {
	c, err := calls.Parse(bytes.Clone(it.Key), bytes.Clone(it.Value))
	if err != nil {
		return DeferredCall{}, err
	}
	to, _ := c.Lane.Target()
	call := DeferredCall{
		ID: fmt.Sprintf("%d-%s", p, strconv.FormatUint(c.ID, 36)), Kind: c.Kind.String(), Bucket: c.Bucket, Key: c.Key,
		To: to, Time: time.UnixMicro(int64(c.Time)), Tries: c.Tries, Error: c.Error, Body: c.Body, call: c, partition: p,
	}
	call.Name = string(c.Envelope().Name)
	if c.Kind == calls.Timer { // a task's Name means nothing to people
		call.Name = c.Name
	}
	if service, owner, cmd, ok := c.Unsent(); ok {
		call.To, call.Body = service, cmd
		call.Bucket, call.Key = owner.Bucket, owner.Key
	}
	return call, nil
}

// Partition returns the partition that stores the call.
func (c *DeferredCall) Partition() ring.Partition { return c.partition }

// Identity is the number by which the tables of running tries know a task.
func (c *DeferredCall) Identity() uint64 { return c.call.Identity() }

// ErrUnderWay refuses to park or drop a message that may have run. That ends when its target has answered.
var ErrUnderWay = operator.ErrUnderWay

// Withdraw returns the command that parks a pending call, or drops it. r is the ring in which it was listed.
func (c *DeferredCall) Withdraw(drop bool, r *ring.Ring) wire.Call {
	return operator.Withdraw(&c.call, drop, r, c.partition)
}

// Unpark returns the command that has a parked call tried again from the start, or drops it.
func (c *DeferredCall) Unpark(drop bool) wire.Call { return operator.Unpark(&c.call, drop) }
