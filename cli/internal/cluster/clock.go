package cluster

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
)

// clockApart is how far the cluster's time may be from this machine's without a warning.
const clockApart = time.Minute

// compareClock adds a warning to s if the cluster's time is not now. Nodes whose clocks are all wrong alike cannot
// know that themselves.
func compareClock(s *admin.StatusView, now time.Time) {
	if s.Clock == nil || s.Clock.Time.Sub(now).Abs() <= clockApart {
		return
	}
	doubt := fmt.Sprintf("the cluster's time is %s, and this machine's is %s: set the clocks that are wrong",
		s.Clock.Time.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	s.Clock.Doubts = append(s.Clock.Doubts, doubt)
	s.Findings = s.AllFindings() // an older node has sent none
	s.Warn(admin.Finding{Kind: "clock", Severity: admin.Warning, Text: doubt})
}

// withClockDoubts makes a time that may be wrong a warning of h.
func withClockDoubts(h health, s *admin.StatusView) health {
	if s.Clock == nil || len(s.Clock.Doubts) == 0 {
		return h
	}
	h.Reasons = append(h.Reasons[:len(h.Reasons):len(h.Reasons)], s.Clock.Doubts...)
	if h.State == "ok" {
		h.State = "warning"
	}
	return h
}
