package slot

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/readset"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// clockRerun is how soon a followed query runs again if it has read the clock.
const clockRerun = time.Second

// trackedTimeout bounds a tracked read that waits for the worker, the gate or a majority.
const trackedTimeout = 2 * time.Second

func (v *Vnode) trackedDeadline(now time.Time) time.Time {
	return now.Add(v.env.Wait(trackedTimeout, roundtrip.Call))
}

// renewDeadline gives a tracked read the time for its next wait.
func (v *Vnode) renewDeadline(r *wire.Request) {
	now := time.Now()
	r.Deadline = v.trackedDeadline(now)
	t := *r.Ticket()
	t.SetDeadline(r.Deadline, now, waiting.CommitTime)
	r.SetTicket(&t)
}

func isTracked(r *wire.Request) bool {
	_, tracked := r.Replier.(*TrackedRead)
	return tracked
}

// TrackedRead is the reply to a query, and what it depends on. As a request's Replier, it has the query's reads tracked.
type TrackedRead = readset.Result

// ReadTracked runs a query as a linearizable read, and calls done with its reply, as a wire.Replier is called.
func (v *Vnode) ReadTracked(bucket string, key, query []byte, done func(*TrackedRead)) {
	g := v.Gate()
	x := readset.NewResult(key, done)
	r := &wire.Request{
		Op: wire.OpRead, Service: v.ID.Service, Partition: uint16(v.ID.Partition), Gen: g.Gen, Epoch: v.env.Epoch(),
		Call:  wire.Call{Bucket: bucket, Key: key, Body: query},
		Exact: v.exact(g, bucket), Hasty: true, Arrived: time.Now(), Replier: x,
	}
	if !r.Exact && !v.sole() {
		v.env.Fail(r, wire.Stale, "the bucket or the service has changed")
		return
	}
	r.Deadline = v.trackedDeadline(r.Arrived)
	v.dispatch(r)
}

// BypassesLog reports whether the writes that exact queries see reach the store without a commit in the log.
func (v *Vnode) BypassesLog() bool { return v.sole() || v.Passive() }

// tracked is the host of a query that notes its reads. It must override every method of bridge.Host that reads.
type tracked struct {
	*visible
	reads *readset.Set
}

func (t tracked) Record(key []byte) (vnodes.Record, bool, error) {
	t.reads.AddKey(key)
	return t.visible.Record(key)
}

func (t tracked) Held(key []byte) (vnodes.Record, bool, error) {
	t.reads.AddKey(key)
	return t.visible.Held(key)
}

func (t tracked) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return t.reads.Ascend(t.visible.Ascend, from, fn)
}

func (t tracked) Now() time.Time {
	now := t.visible.Now()
	t.reads.HoldsUntil(now.Add(clockRerun))
	return now
}

func (t tracked) Passed(at time.Time) bool {
	passed := t.visible.Passed(at)
	if !passed {
		t.reads.HoldsUntil(t.v.env.Translate(at))
	}
	return passed
}

// Map counts any use of a map as a read of all of it. The map asks t.Passed whether an entry has expired.
func (t tracked) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	prefix := (&maps.Map{Owner: hidden.Owner{Bucket: bucket, Key: key}, Name: name}).KeyPrefix()
	t.reads.AddPrefix(prefix)
	return t.visible.Map(bucket, key, name)
}
