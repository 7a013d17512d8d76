package admin

import (
	"fmt"
	"slices"
)

// ResizeView is the progress of a resize.
type ResizeView struct {
	From    int      `json:"from"` // partitions
	To      int      `json:"to"`
	Phase   string   `json:"phase"`             // copying; then draining, paused and sealed, which take a moment each
	Percent float64  `json:"percent"`           // of the records of all members that are copied
	Waits   []string `json:"waits,omitempty"`   // what keeps members from finishing the phase
	Tries   int      `json:"tries,omitempty"`   // switches that were given up
	Setback string   `json:"setback,omitempty"` // why the last one was
	About   string   `json:"about"`             // human-readable description
}

// PlannedResize is what a staged resize costs.
type PlannedResize struct {
	From    int           `json:"from"` // partitions
	To      int           `json:"to"`
	Members []ResizeSpace `json:"members"`
	PauseMS int64         `json:"pause_ms"` // about how long all requests wait, once
}

// ResizeSpace is the space that a member needs until the switch.
type ResizeSpace struct {
	Name  string `json:"name"`
	Bytes *int64 `json:"bytes"` // of a second copy of its records; null if it did not report
	Room  *int64 `json:"room"`  // free above its low mark; null if that is unknown, or its records are in memory
}

// resizeCauses reports a pause that cannot end.
func (s *StatusView) resizeCauses() []Cause {
	leader := slices.ContainsFunc(s.Members, func(m MemberView) bool { return m.Leader && m.Up })
	if r := s.Transfers.Resize; r != nil && !leader && (r.Phase == "paused" || r.Phase == "sealed") {
		return []Cause{{"leader", Unavailable, "", fmt.Sprintf("requests wait for the switch to %d partitions, which needs a leader", r.To)}}
	}
	return nil
}
