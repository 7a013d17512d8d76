package view

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/resize"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// resizeReport is a member's answer to the question "resize".
type resizeReport struct {
	resize.Progress
	Room    *int64 `json:"room,omitempty"`    // as in admin.ResizeSpace
	Damaged string `json:"damaged,omitempty"` // the name of a damaged file
}

func (c *Cluster) ownResize() resizeReport {
	report := resizeReport{Progress: c.Resize()}
	if stats, ok := c.Vnodes.Stats(); ok && stats.Space.Known {
		report.Room = new(max(stats.Space.Free-stats.Space.Low, 0))
	}
	for _, f := range c.Vnodes.Faults() {
		report.Damaged = f.File
	}
	return report
}

func (c *Cluster) askResize(ctx context.Context) map[ring.NodeID]resizeReport {
	body, _ := json.Marshal(Question{What: "resize"}) // strings and numbers
	all := askOthers[resizeReport](ctx, c, wire.OpObserve, body...)
	all[c.Self.ID] = c.ownResize()
	return all
}

// CheckResize checks what the metadata cannot about a change of the number of partitions, when it is staged and when
// it is committed. It accepts all other changes.
func (c *Cluster) CheckResize(ctx context.Context, change metadata.Change) error {
	st := c.Meta.State()
	q := change.Number
	if change.Kind != metadata.ChangePartitions || q <= st.Ring.Q() || !ring.ValidPartitions(q) || st.Resize != nil ||
		st.Common(metadata.MetadataCapability) < metadata.ElasticVersion {
		return nil // the metadata has the answer
	}
	const action = "a resize"
	if err := c.CheckAllRun(action); err != nil {
		return err
	}
	for _, id := range c.others() {
		if !c.Answers(ctx, id) {
			return wire.Errorf(wire.Refused, "%s needs all members, and %s cannot be reached: start it, or force-remove it if it is lost", action, c.Name(id))
		}
	}
	if err := c.Vnodes.CheckSplit(q); err != nil {
		return wire.Errorf(wire.Refused, "%v", err)
	}
	reports := c.askResize(ctx)
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		if file := reports[id].Damaged; file != "" {
			return wire.Errorf(wire.Refused, "%s needs intact files, and %s on %s is damaged: ringcore cluster status says what to do", action, file, c.Name(id))
		}
	}
	for _, m := range resizeSpace(st, c.askSizes(ctx), reports) {
		if m.Bytes != nil && m.Room != nil && *m.Bytes >= *m.Room {
			return wire.Errorf(wire.Refused, "%s needs %s on %s for a second copy of its records, and its disk has room for %s: make room, or add nodes first",
				action, sizeText(*m.Bytes), m.Name, sizeText(*m.Room))
		}
	}
	return nil
}

func resizeSpace(st *metadata.State, sizes map[ring.NodeID]nodeSizes, reports map[ring.NodeID]resizeReport) (all []admin.ResizeSpace) {
	for _, id := range st.Ring.Nodes() {
		space := admin.ResizeSpace{Name: st.NameOf(id), Room: reports[id].Room}
		if services, known := sizes[id]; known {
			space.Bytes = new(int64)
			for _, slots := range services {
				for _, size := range slots {
					*space.Bytes += host.SplitBytes(size.Records, size.Bytes)
				}
			}
		}
		all = append(all, space)
	}
	slices.SortFunc(all, func(a, b admin.ResizeSpace) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// A pause is three commits of the metadata, and then an election in each slot that is used.
const (
	pauseOfCommits = 400 * time.Millisecond
	pausePerSlot   = 400 * time.Microsecond
)

// plannedResize is the cost of a resize to q partitions.
func (c *Cluster) plannedResize(ctx context.Context, st *metadata.State, q int, sizes map[ring.NodeID]nodeSizes) *admin.PlannedResize {
	most := 0
	for _, share := range ring.Shares(st.Ring) {
		most = max(most, share.Slots*len(replicaCounts(c.Known().Services()))*q/st.Ring.Q())
	}
	return &admin.PlannedResize{
		From: st.Ring.Q(), To: q, Members: resizeSpace(st, sizes, c.askResize(ctx)),
		PauseMS: (c.Trips.Wait(pauseOfCommits, 2*roundtrip.Commit) + time.Duration(most)*pausePerSlot).Round(100 * time.Millisecond).Milliseconds(),
	}
}

// resizeView is the progress of the resize of st.
func (c *Cluster) resizeView(ctx context.Context, st *metadata.State) *admin.ResizeView {
	split := st.Ring.Policy.Split
	reports := c.askResize(ctx)
	v := &admin.ResizeView{From: st.Ring.Q(), To: split.To, Phase: split.Phase.String(), Tries: st.Resize.Tries, Setback: st.Resize.Why}
	abandoned := c.Meta.Abandoned(st)
	if abandoned {
		v.Phase = ring.Copying.String()
		v.Waits = []string{"the last ballot was given up, and the next needs a raft leader"}
	}
	var copied, total int64
	var silent, finished int
	members := st.Others("")
	for _, id := range members {
		r, answered := reports[id]
		copied += r.Copied
		total += r.Total
		if answered && slices.Contains(st.Resize.Done, id) {
			finished++
		}
		switch {
		case !answered:
			silent++
			v.Waits = append(v.Waits, c.Name(id)+" does not answer")
		case r.Waiting != "":
			v.Waits = append(v.Waits, c.Name(id)+": "+namer(c.Meta.State()).Replace(r.Waiting))
		}
	}
	slices.Sort(v.Waits)
	var done float64 // of the members that have answered
	switch {
	case split.Phase > ring.Copying && !abandoned:
		done = 1
	case total > 0:
		done = float64(copied) / float64(total)
	case finished > 0: // they have counted no records
		done = float64(finished) / float64(len(members)-silent)
	}
	// A silent member counts as one that has copied nothing: after a restart it begins again.
	v.Percent = percent(done * float64(len(members)-silent) / float64(len(members)))
	v.About = fmt.Sprintf("from %d to %d partitions: %s, %.0f%% copied", v.From, v.To, v.Phase, math.Floor(v.Percent))
	return v
}

// A ring is outgrown below fewestPartitions for each member; the advice is for partitionsPerMember at least.
const fewestPartitions, partitionsPerMember = 8, 16

// outgrown suggests a resize if the members' shares must differ much. While all have every partition, they do not.
func outgrown(st *metadata.State) string {
	members := 0
	q := st.Ring.Q()
	for i := range st.Members {
		if st.Members[i].Stays() {
			members++
		}
	}
	if members <= st.Wanted() || q >= min(fewestPartitions*members, ring.MaxPartitions) || st.Resize != nil {
		return ""
	}
	for q < min(partitionsPerMember*members, ring.MaxPartitions) {
		q *= 2
	}
	return fmt.Sprintf("%d partitions are too few to load %d members evenly: ringcore cluster set partitions %d", st.Ring.Q(), members, q)
}

// resizes finds the begin and the end of a resize.
func (s *survey) resizes(st *metadata.State) {
	resized := fmt.Sprint(len(st.Ring.Policy.Resizes))
	if n := len(st.Ring.Policy.Resizes); n > 0 {
		s.note("resized", resized, info("commit", "", "the ring was resized from %d to %d partitions", st.Ring.Policy.Resizes[n-1].From, st.Ring.Q()))
	}
	began := s.facts["resize"].Value // the number of earlier resizes, and the epoch
	switch r := st.Resize; {
	case r != nil:
		s.note("resize", fmt.Sprint(resized, " ", r.Begun), info("commit", "", "a resize from %d to %d partitions has begun", st.Ring.Q(), st.Ring.Policy.Split.To))
		if r.Tries > 0 {
			s.note("resize-try", fmt.Sprint(r.Begun, " ", r.Tries), warning("commit", "", "the switch to %d partitions is tried again: %s", st.Ring.Policy.Split.To, r.Why))
		}
	case st.ResizeCancelled != "":
		s.note("resize", "cancelled "+digestOf(st.ResizeCancelled), warning("commit", "", "the resize was cancelled: %s", st.ResizeCancelled))
	case strings.HasPrefix(began, resized+" "):
		s.note("resize", "", info("commit", "", "the resize was cancelled"))
	}
}

// AwaitSwitch returns the newest Cluster when no switch is imminent or under way.
func (c *Cluster) AwaitSwitch(ctx context.Context) (*Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.Trips.Wait(metadata.LongestTry, roundtrip.Ballot))
	defer cancel()
	if c.Unpaused(ctx) != nil {
		return nil, wire.Errorf(wire.Unavailable, "the ring is being resized, and the switch has not come in time")
	}
	return c.Newest(), nil
}
