package view

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// deferredMetrics count the deferred calls in this node's share of the partitions.
func (c *Cluster) deferredMetrics() (all []admin.Metric) {
	inCluster := c.Meta.State().Paused()
	for _, d := range c.Vnodes.Deferred() {
		paused := 0.0
		if _, is := inCluster[d.Service]; is || slices.Contains(c.PausedAtStart(), d.Service) {
			paused = 1
		}
		for _, m := range []admin.Metric{
			gauge("timers_pending", "Timers that have yet to run, and failed calls that wait for their next try.", float64(d.Timers)),
			gauge("timers_overdue_seconds", "For how long the most overdue timer has been due.", d.Overdue.Seconds()),
			gauge("messages_pending", "Messages that the service has sent and whose delivery is not confirmed yet.", float64(d.Messages)),
			gauge("messages_oldest_seconds", "For how long the oldest undelivered message has waited.", d.Backlog.Seconds()),
			gauge("tasks_pending", "Tasks that run, are queued, or wait for their next try.", float64(d.Tasks)),
			gauge("calls_parked", "Timers, messages and tasks that have failed for good and wait for an operator.", float64(d.Parked)),
			gauge("calls_paused", "1 while an operator has paused the service's timers, tasks and incoming messages on this node.", paused),
			gauge("deferred_bytes", "Size of pending and parked calls.", float64(d.Bytes)),
		} {
			m.Labels = map[string]string{"service": d.Service}
			all = append(all, m)
		}
	}
	return all
}

// overdueTime is how late a timer may be in a healthy cluster.
const overdueTime = 30 * time.Second

// ownDeferred counts the parked calls in this node's share of the partitions, and says how overdue its timers are, by
// service.
func ownDeferred(vnodes *host.Manager) (parked map[string]int64, overdue map[string]time.Duration) {
	parked = make(map[string]int64)
	overdue = make(map[string]time.Duration)
	for _, d := range vnodes.Deferred() {
		if d.Parked > 0 {
			parked[d.Service] = d.Parked
		}
		if d.Overdue >= overdueTime {
			overdue[d.Service] = d.Overdue
		}
	}
	return parked, overdue
}

// parkedWarnings name the services that have parked calls.
func parkedWarnings(nodes map[ring.NodeID]nodeStatus) (warnings []admin.Finding) {
	sums := make(map[string]int64)
	for id := range nodes {
		for service, n := range nodes[id].Parked {
			sums[service] += n
		}
	}
	for service, n := range sums {
		warnings = append(warnings, warningOf("parked", service, fmt.Sprintf("service %s has parked calls (%d), which are dead-lettered until you retry or drop them: see ringcore service parked %[1]s", service, n)))
	}
	return warnings
}

// isExact reports whether a service can have deferred calls and maps. It fails unless this node runs the service.
func (c *Cluster) isExact(service string) (bool, error) {
	if _, known := c.Known().Service(service); !known {
		return false, NoService(service)
	}
	if _, here := c.Vnodes.Service(wire.ServiceID(service)); !here {
		return false, wire.Errorf(wire.Unavailable, "this node does not run service %s: ask one that does; ringcore service list names them", service)
	}
	return slices.ContainsFunc(c.Vnodes.Deferred(), func(d host.DeferredStatus) bool { return d.Service == service }), nil
}

// EachDeferred calls fn with the deferred calls of a service that q selects.
func (c *Cluster) EachDeferred(ctx context.Context, service string, q admin.DeferredQuery, fn func(*host.DeferredCall)) (Listed, error) {
	return c.eachListed(ctx, service, host.ListDeferred(q.Parked, []byte(q.Key)), fn)
}

// EachEarliest is EachDeferred, but may only count the timers that are not among the first q.Limit calls which q selects.
func (c *Cluster) EachEarliest(ctx context.Context, service string, q admin.DeferredQuery, fn func(*host.DeferredCall)) (omitted int, complete bool, err error) {
	var read Listed
	switch key := []byte(q.Key); {
	case q.Parked:
		read, err = c.eachListed(ctx, service, host.ListDeferred(true, key), fn)
	case q.Retrying:
		read, err = c.eachListed(ctx, service, c.Vnodes.ListEarliest(0, key), fn)
		read.omitted = 0 // it selects none of those timers
	default:
		read, err = c.eachListed(ctx, service, c.Vnodes.ListEarliest(q.Limit, key), fn)
	}
	return read.omitted, read.Complete, err
}

// CheckHasCalls fails if a key, which has no state, is known to have no timers, tasks or parked calls either.
func (c *Cluster) CheckHasCalls(ctx context.Context, service, bucket, key string) error {
	for _, parked := range []bool{false, true} {
		found := false
		_, complete, err := c.EachEarliest(ctx, service, admin.DeferredQuery{Parked: parked, Key: key, Limit: 1}, func(call *host.DeferredCall) {
			arrived := call.To == 0
			found = found || arrived && call.Bucket == bucket && string(call.Key) == key
		})
		if found || !complete || err != nil {
			return err
		}
	}
	return wire.Errorf(wire.NotFound, "service %s stores nothing under the key %.200q in the bucket %q: name the Bucket of its commands", service, key, bucket)
}

// Listed says how much a listing of deferred calls has read.
type Listed struct {
	Complete bool
	Missing  []ring.Partition // not read to their end: their calls may be absent, or out of date
	omitted  int              // timers that were only counted
}

func (c *Cluster) eachListed(ctx context.Context, service string, listing []byte, fn func(*host.DeferredCall)) (read Listed, err error) {
	exact, err := c.isExact(service)
	if err != nil {
		return read, err
	}
	if !exact || c.Capability(metadata.DeferredCapability) < 1 {
		return Listed{Complete: true}, nil // it cannot have any
	}
	partitions := c.Vnodes.Ring().Q()
	result, err := c.Router.Cover(ctx, service, listing, dataplane.CoverOptions{R: 1}, func(it dataplane.CoverItem) error {
		if n, ok := c.Vnodes.OmittedTimers(&it.Item); ok {
			read.omitted += n
			return nil
		}
		call, err := host.ParseDeferred(it.Partition, &it.Item)
		if err == nil {
			identifyItem(&call)
			fn(&call)
		}
		return err
	})
	read.Complete = result.Complete && c.Meta.Ring().Q() == partitions // a resize gives messages other keys
	read.Missing = result.Missing
	return read, err
}

// DeferredCalls lists the earliest of a service's pending or parked calls.
func (v *View) DeferredCalls(ctx context.Context, service string, q admin.DeferredQuery) (view admin.DeferredView, err error) {
	c, err := v.node.Serving()
	if err != nil {
		return view, err
	}
	waits := v.askForWaits(ctx, c, service, q)
	view.Groups = waits.groups()
	var earliest []listedCall
	trim := func() {
		slices.SortFunc(earliest, func(a, b listedCall) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
		earliest = earliest[:min(len(earliest), q.Limit)]
	}
	add := func(call listedCall) {
		view.Total++
		earliest = append(earliest, call)
		if len(earliest) >= 2*q.Limit {
			trim()
		}
	}
	omitted, allRead, err := c.EachEarliest(ctx, service, q, func(call *host.DeferredCall) {
		if !q.Retrying || call.Error != "" || call.Tries > 0 {
			add(waits.list(call))
		}
	})
	view.Total += omitted
	view.Complete = allRead
	if err == nil && !q.Parked {
		addItem := func(key string, item *runcalls.Item) { add(listedCall{DeferredCall: describeItem(service, key, item)}) }
		more, complete, failed := c.EachItem(ctx, service, runcalls.Filter{Key: q.Key, Limit: q.Limit, Retrying: q.Retrying}, addItem)
		view.Total += more
		view.Complete = view.Complete && complete && failed == nil // a run that cannot be read must not hide the calls
	}
	trim()
	if !q.Parked {
		v.addProgress(ctx, c, service, earliest)
	}
	for i := range earliest {
		view.Calls = append(view.Calls, waits.describe(ctx, &earliest[i]))
	}
	return view, err
}

// lastTime is in the year 9999 in any time zone: JSON has no later times.
var lastTime = time.Date(9999, 12, 30, 0, 0, 0, 0, time.UTC)

// DescribeCall returns a deferred call of a service as operators see it.
func (c *Cluster) DescribeCall(service string, call *host.DeferredCall) admin.DeferredCall {
	shown := admin.DeferredCall{
		ID: call.ID, Kind: call.Kind, Service: service, Key: string(call.Key), Name: call.Name, Time: call.Time.UTC(), Tries: call.Tries, Error: call.Error,
	}
	shown.Queue = call.Queue()
	if shown.Time.After(lastTime) {
		shown.Time = lastTime
	}
	if !utf8.Valid(call.Key) {
		shown.Key = base64.StdEncoding.EncodeToString(call.Key)
		shown.Encoding = "base64"
	}
	if call.To != 0 {
		target, _ := c.Vnodes.Service(call.To)
		shown.Service = cmp.Or(target.Name, "(unknown)")
	}
	if name, args, ok := header.Method(call.Body); ok && utf8.Valid(name) { // as package typed encodes a call
		shown.Method = string(name)
		if len(args) <= runcalls.MaxArgs && json.Valid(args) {
			shown.Args = args
		}
	}
	return shown
}
