package admin

import "fmt"

// SlowView says why a member is slow.
type SlowView struct {
	Cause   string `json:"cause"`   // process, disk or link
	About   string `json:"about"`   // the cause in words, with the figures from when it was found
	Avoided bool   `json:"avoided"` // others lead and coordinate in its place; false if too many members are avoided already
	Help    string `json:"help"`    // what the cluster does about it and what to do, in clauses as in WaitView
}

// slowCauses returns a cause for each live member that is slow.
func (s *StatusView) slowCauses() (causes []Cause) {
	for _, m := range s.Members {
		if m.Slow != nil && m.Up {
			causes = append(causes, Cause{"slow", Degraded, m.Name, fmt.Sprintf("%s is slow: %s", m.Name, m.Slow.About)})
		}
	}
	return causes
}
