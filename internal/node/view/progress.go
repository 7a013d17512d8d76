package view

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	speedWindow = 10 * time.Second // over which the speed of a change is averaged
	sizesMaxAge = 10 * time.Second // measuring opens every slot of every node
)

// changeTracker estimates the progress of the latest change of the ring. Raft has the
// transfers that are done and those to come; the tracker adds how large partitions are.
type changeTracker struct {
	mu       sync.Mutex
	roster   ring.Epoch // identifies the change
	replicas map[string]int
	sizes    map[servicePartition]host.SlotSize
	asked    time.Time                   // when sizes were last requested
	measured chan struct{}               // closed when the first sizes for this change are here
	refills  map[host.Session]refillSpan // raft has no record of these
}

type servicePartition struct {
	service   string
	partition ring.Partition
}

// refillSpan is when a refill was last seen queued (or first seen), and first seen done.
type refillSpan struct{ from, until time.Time }

// refreshSizes has the partitions measured in the background, so that a disk that hangs does not
// block the caller. It waits briefly for the first result of each change.
func (c *Cluster) refreshSizes(ctx context.Context, st *metadata.State) {
	m := c.change.nextMeasurement(st.Roster, replicaCounts(c.Known().Services()), time.Now())
	deadline := m.asked.Add(c.Trips.Wait(time.Second, roundtrip.Call))
	if m.due {
		c.Spawn(func(ctx context.Context) {
			c.change.setSizes(c.askSizes(ctx))
			if m.first {
				close(m.measured)
			}
		})
	}
	select {
	case <-m.measured:
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
	}
}

// measurement tells a caller whether to measure the partitions, and what to wait for.
type measurement struct {
	due      bool // the caller measures
	first    bool // for this change, so the caller then closes measured
	asked    time.Time
	measured chan struct{}
}

// nextMeasurement lets one caller measure when a change begins, and then one for each sizesMaxAge.
func (t *changeTracker) nextMeasurement(roster ring.Epoch, replicas map[string]int, now time.Time) measurement {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := t.measured == nil || t.roster < roster
	if first {
		t.roster = roster
		t.replicas = replicas
		t.measured = make(chan struct{})
		t.sizes = make(map[servicePartition]host.SlotSize)
		t.refills = make(map[host.Session]refillSpan)
	}
	due := first || now.Sub(t.asked) > sizesMaxAge
	if due {
		t.asked = now
	}
	return measurement{due: due, first: first, asked: t.asked, measured: t.measured}
}

// setSizes keeps the size of each partition's largest replica.
func (t *changeTracker) setSizes(nodes map[ring.NodeID]nodeSizes) {
	largest := make(map[servicePartition]host.SlotSize)
	for _, services := range nodes {
		for service, partitions := range services {
			for p, size := range partitions {
				if key := (servicePartition{service, p}); size.Bytes >= largest[key].Bytes {
					largest[key] = size
				}
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.sizes, largest)
}

// copiesRead is how many copies of its partition s transfers for a service with n replicas, 0 meaning all.
// A new replica reads all the others, since each may have writes that the rest lack.
func copiesRead(r *ring.Ring, service string, n int, s host.Session) int {
	n = cmp.Or(n, ring.MaxReplicas)
	switch {
	case s.Service == service: // a refill
		return len(r.Replicas(s.Partition, n)) - 1
	case s.Service != "" || s.Slot >= n || s.Kind == ring.StepSwap && s.Other < n:
		return 0 // the service does not use this slot, or both nodes have its data
	case s.Kind == ring.StepAdd:
		return s.Slot
	}
	return 1
}

// expected is how much s transfers in all. t.mu is held.
func (t *changeTracker) expected(r *ring.Ring, s host.Session) (sum host.SlotSize) {
	for service, n := range t.replicas {
		copies := copiesRead(r, service, n, s)
		size := t.sizes[servicePartition{service, s.Partition}]
		sum.Records += int64(copies) * size.Records
		sum.Bytes += int64(copies) * size.Bytes
	}
	return sum
}

// progress sums up the change. It sets the Total of those in active whose drivers cannot know it.
func (t *changeTracker) progress(st *metadata.State, active []host.Progress, now time.Time) *admin.ChangeProgress {
	t.mu.Lock()
	defer t.mu.Unlock()
	sum := progressSum{now: now}
	for _, e := range st.Ended {
		if e.Committed && e.Epoch > st.Roster {
			sum.addDone(host.SlotSize{Records: e.Records, Bytes: e.Bytes}, time.UnixMilli(e.Since), time.UnixMilli(e.Until))
		}
	}
	for _, step := range st.PendingSteps() {
		sum.addOpen(&host.Progress{}, t.expected(st.Ring, host.Session{Step: step}))
	}
	for i := range active {
		p := &active[i]
		if open, ok := st.Transfer(p.Session.Partition); p.Refills() {
			t.refills[p.Session] = refillSpan{from: cmp.Or(p.Begun, now)}
		} else if !ok || open.ID != p.Session.ID {
			continue // hints, repairs, or just ended
		}
		size := t.expected(st.Ring, p.Session)
		p.Total = cmp.Or(p.Total, size.Records)
		sum.addOpen(p, size)
	}
	for s, span := range t.refills {
		if !slices.ContainsFunc(active, func(p host.Progress) bool { return p.Session == s }) {
			span.until = cmp.Or(span.until, now)
			t.refills[s] = span
			sum.addDone(t.expected(st.Ring, s), span.from, span.until)
		}
	}
	return sum.view()
}

// progressSum adds up the transfers of a change.
type progressSum struct {
	now                  time.Time
	done, open           int // transfers
	records, bytes, left int64
	slowest              int64         // seconds that the slowest open transfer has left
	recent               float64       // bytes that arrived within window
	window               time.Duration // since the first transfer began; at most speedWindow
}

// age is how much of the speed window lies after t.
func (s *progressSum) age(t time.Time) time.Duration { return min(max(s.now.Sub(t), 0), speedWindow) }

func (s *progressSum) addDone(size host.SlotSize, from, until time.Time) {
	s.done++
	s.records += size.Records
	s.bytes += size.Bytes
	s.window = max(s.window, s.age(from))
	if inside := speedWindow - s.age(until); inside > 0 {
		s.recent += float64(size.Bytes) * inside.Seconds() / max(until.Sub(from), inside).Seconds()
	}
}

func (s *progressSum) addOpen(p *host.Progress, size host.SlotSize) {
	s.open++
	s.records += p.Records
	s.bytes += p.Bytes
	s.slowest = max(s.slowest, secondsLeft(p))
	s.left += max(size.Bytes-p.Bytes, 0)
	if p.Bytes == 0 {
		return
	}
	s.window = max(s.window, s.age(p.Begun))
	if s.age(p.Begun) < speedWindow {
		s.recent += float64(p.Bytes)
	} else if p.Still < speedWindow {
		s.recent += float64(p.Speed) * speedWindow.Seconds()
	}
}

func (s *progressSum) view() *admin.ChangeProgress {
	v := &admin.ChangeProgress{Bytes: s.bytes, TotalBytes: s.bytes + s.left, BytesPerS: int64(s.recent / max(s.window.Seconds(), 1))}
	v.Transfers = s.done
	v.TotalTransfers = s.done + s.open
	share := float64(s.done) / float64(max(s.done+s.open, 1))
	if v.TotalBytes > 0 {
		share = float64(v.Bytes) / float64(v.TotalBytes)
	}
	v.Percent = min(percentDone(share), 99.9) // something is still open
	v.RecordsPerS = int64(float64(s.records) * float64(v.BytesPerS) / float64(max(s.bytes, 1)))
	v.ETAS = max(secondsFor(s.left, v.BytesPerS), s.slowest)
	return v
}

// changeWaitsFor names what keeps the change from finishing; empty if nothing does.
func (c *Cluster) changeWaitsFor(st *metadata.State, active []host.Progress) string {
	var down []string
	for _, w := range st.Waits(c.Live.MaybeUp) {
		down = append(down, st.NameOf(w.Node))
	}
	slices.Sort(down)
	if len(down) > 0 {
		return strings.Join(down, ", ") + ", which cannot be reached"
	}
	if _, known := c.Meta.Leader(); !known && !st.Settled() {
		return "a leader"
	}
	for _, svc := range c.incompleteServices() {
		if svc.Blocked > 0 {
			return fmt.Sprintf("%s to run service %s", strings.Join(svc.Missing, ", "), svc.Name)
		}
	}
	flows := slices.ContainsFunc(active, func(p host.Progress) bool { return p.Bytes > 0 && p.Still < speedWindow })
	if last := len(st.Ended) - 1; !flows && last >= 0 && !st.Ended[last].Committed && st.Ended[last].Epoch > st.Roster {
		return "the retry of an aborted transfer: " + namer(c.Meta.State()).Replace(st.Ended[last].Reason)
	}
	return ""
}

// publishProgress sends subscribers the progress of a change every second, until ctx ends.
func (v *View) publishProgress(ctx context.Context, c *Cluster) {
	var finished ring.Epoch // the latest change known to be done; refills go on after the ring has settled
	for system.Sleep(ctx, time.Second) {
		st := c.Meta.State()
		if !v.hub.HasSubscribers() || st.Settled() && st.Roster == finished {
			continue
		}
		if change := c.Newest().transfers(ctx).Change; change != nil {
			v.hub.Publish(admin.Event{Type: admin.EventProgress, Data: change})
		} else {
			finished = st.Roster
		}
	}
}
