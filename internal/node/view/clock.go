package view

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// stepShown is for how long status tells of a step of the cluster's time.
	stepShown = 10 * time.Minute
	// clocksApart is the difference between two clocks from which status warns. A smaller one is slewed away in a minute.
	clocksApart = 5 * time.Second
)

// clockReport is what a node knows of the clocks. Older versions send none.
type clockReport struct {
	Own     time.Duration `json:"own,omitempty"`      // its wall clock is this far ahead of the members' median
	Step    time.Duration `json:"step,omitempty"`     // of the cluster's time, within stepShown
	StepAgo time.Duration `json:"step_ago,omitempty"` // since then
	Gap     time.Duration `json:"gap,omitempty"`      // as in clustertime.Timeline, within stepShown of its start
}

func ownClock(clocks *dataplane.Clocks) *clockReport {
	line := clocks.Timeline()
	r := &clockReport{Own: clocks.Offset()}
	if line.Doubted(stepShown) {
		r.Step = line.LastStep().By
		r.StepAgo = line.Steady()
		r.Gap = line.Gap()
	}
	return r
}

// addClock adds the cluster's time to s, and warns of what is wrong with it.
func (c *census) addClock(s *admin.StatusView, clocks *dataplane.Clocks) {
	now := clocks.Timeline().Read()
	s.Clock = &admin.ClockView{Time: now.Time.UTC(), Lead: now.Lead().Seconds()}
	var step clockReport
	gaps := 0
	for _, id := range slices.Sorted(maps.Keys(c.reports)) {
		r := c.reports[id].Clock
		if r == nil {
			continue
		}
		if r.Own.Abs() > clocksApart {
			s.Warn(warningOf("clock", c.Name(id), fmt.Sprintf("the clock of %s is %s the other members' clocks: synchronize it by NTP", c.Name(id), aheadOf(r.Own))))
		}
		if r.Step != 0 && (step.Step == 0 || r.StepAgo < step.StepAgo) {
			step = *r
		}
		if r.Gap > 0 {
			gaps++
		}
	}
	doubts := []string{apartWarning(clocks), importWarning(c.state, now.Time)}
	switch {
	case gaps == len(c.reports):
		doubts = append(doubts, fmt.Sprintf("the nodes have started at %s, %s after their last write. If that date is wrong, set their clocks now: "+
			"timers fire and values expire by it", timeText(now.Time), spanText(c.reports[c.self].Clock.Gap)))
	case step.Step > clustertime.FarStep:
		doubts = append(doubts, stepWarning(&step, now.Time))
	case step.Step != 0:
		s.Warn(warningOf("clock", wholeCluster, stepWarning(&step, now.Time)))
	}
	if ahead := clocks.Timeline().Needed(); ahead > clocksApart && !clocks.Timeline().Enabled() {
		doubts = append(doubts, fmt.Sprintf("records are stamped %s ahead of the clocks, so timers fire and values expire that much early in their partitions: %s", spanText(ahead), upgradeForTime))
	}
	s.Clock.Doubts = slices.DeleteFunc(doubts, func(text string) bool { return text == "" })
	s.Warn(warningsOf("clock", wholeCluster, s.Clock.Doubts)...)
}

const upgradeForTime = "upgrade the members that ringcore cluster capabilities shows without " + clustertime.Capability + ", or restart them without the --hold of that capability"

// apartWarning says why the cluster's time is not that of the wall clocks; "" if it is.
func apartWarning(clocks *dataplane.Clocks) string {
	state := clocks.State()
	apart := "the members' clocks are " + aheadOf(state.Apart) + " the cluster's time, by which timers fire and values expire"
	switch {
	case state.Apart.Abs() <= clocksApart:
		return ""
	case state.StepsIn > 0:
		return fmt.Sprintf("%s. The cluster's time follows them in %s, in one jump: if the clocks are wrong, set them now", apart, spanText(state.StepsIn))
	case !state.Agreed:
		return apart + ". The cluster's time follows the clocks once most agree: synchronize all nodes by NTP"
	}
	return apart + ". That gap closes by only a second in eight seconds. To let the cluster's time jump instead, " + upgradeForTime
}

// importWarning tells of a standby whose primary has another time; "" if there is none.
func importWarning(st *metadata.State, now time.Time) string {
	if st.Ring.Policy.Role != ring.Standby {
		return ""
	}
	ahead := st.Standby.Applied.Time.Sub(now)
	if ahead <= clustertime.ImportPatience {
		return ""
	}
	return "the archive's newest segment is dated " + aheadOf(ahead) + " this cluster's time, so the standby's lag is unknown: compare the clocks of both sites"
}

func stepWarning(r *clockReport, now time.Time) string {
	if r.Step > 0 {
		return fmt.Sprintf("%s ago the members' clocks took the cluster's time forward by %s, and it is now %s. If that is wrong, set them back: "+
			"timers fire and values expire by it", spanText(r.StepAgo), spanText(r.Step), timeText(now))
	}
	return fmt.Sprintf("%s ago the members' clocks took the cluster's time back by %s, and it is now %s. Writes keep their order; "+
		"timers and expiries that were set earlier keep their dates, and so take that much longer to come due", spanText(r.StepAgo), spanText(r.Step), timeText(now))
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// spanText formats the size of d.
func spanText(d time.Duration) string {
	const day = 24 * time.Hour
	if d.Abs() >= 2*day {
		return fmt.Sprintf("%d days", d.Abs().Round(day)/day)
	}
	return d.Abs().Round(time.Second).String()
}

func aheadOf(d time.Duration) string {
	if d < 0 {
		return spanText(d) + " behind"
	}
	return spanText(d) + " ahead of"
}

func clockMetrics(clocks *dataplane.Clocks) []admin.Metric {
	now := clocks.Timeline().Read()
	own := ownClock(clocks)
	step := own.Step
	if step == 0 {
		step = own.Gap
	}
	return []admin.Metric{
		gauge("cluster_time_seconds", "The cluster's time, by which timers fire and values expire, in seconds since 1970.", float64(now.Time.UnixMilli())/1000),
		gauge("cluster_time_offset_seconds", "How far the cluster's time is ahead of the median of the members' wall clocks.", (-clocks.State().Apart).Seconds()),
		gauge("cluster_time_step_seconds", "By how much the cluster's time has stepped, if it has in the last ten minutes.", step.Seconds()),
		gauge("stamp_lead_seconds", "How far the stamps that order writes are ahead of the cluster's time.", now.Lead().Seconds()),
	}
}

// IsAhead reports whether t is a time that the cluster has not reached: it is from before the clocks were set back.
func (c *Cluster) IsAhead(t time.Time) bool { return t.Sub(c.Clocks.Now()) > clocksApart }

// notAhead returns t or, if that is ahead, the latest moment that it can stand for.
func (c *Cluster) notAhead(t time.Time) time.Time {
	if !c.IsAhead(t) {
		return t
	}
	return c.Clocks.Now().Add(-c.Clocks.Timeline().Steady())
}

// StampTime returns the time of stamps, once they follow what has been imported. It is zero if they can have no lead.
func (c *Cluster) StampTime() time.Time {
	line := c.Clocks.Timeline()
	if !line.Enabled() {
		return time.Time{}
	}
	if at := LastPromotion(c.Meta.State()); at != nil {
		line.Import(at.Fixed)
	}
	return line.Read().Stamps().UTC()
}
