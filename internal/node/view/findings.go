package view

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// wholeCluster is the subject of a finding that concerns no single node or service.
const wholeCluster = ""

// warningOf returns a finding that needs a person, but does not affect health. Its kind and subject become labels of a metric.
func warningOf(kind, subject, text string) admin.Finding {
	return admin.Finding{Kind: kind, Severity: admin.Warning, Subject: subject, Text: text}
}

// warningsOf is warningOf for each of the texts.
func warningsOf(kind, subject string, texts []string) (all []admin.Finding) {
	for _, text := range texts {
		all = append(all, warningOf(kind, subject, text))
	}
	return all
}

// byText returns the findings of all lists, sorted. Most lists are made from maps.
func byText(lists ...[]admin.Finding) []admin.Finding {
	all := slices.Concat(lists...)
	slices.SortStableFunc(all, func(a, b admin.Finding) int { return cmp.Compare(a.Text, b.Text) })
	return all
}

// warn adds warnings about the reporting node itself.
func (s *nodeStatus) warn(kind string, texts ...string) {
	s.Findings = append(s.Findings, warningsOf(kind, "", texts)...)
}

// withTexts returns s with the field Warnings, which is all that nodes before release 7 read.
func (s nodeStatus) withTexts() nodeStatus {
	for _, f := range s.Findings {
		s.Warnings = append(s.Warnings, f.Text)
	}
	return s
}

// findings returns the warnings of the node with that name, as the cluster's status has them.
func (s *nodeStatus) findings(name string) (all []admin.Finding) {
	own := s.Findings
	if own == nil {
		own = warningsOf("other", name, s.Warnings)
	}
	for _, f := range own {
		all = append(all, warningOf(f.Kind, name, name+": "+f.Text))
	}
	return all
}

const (
	// reporters is how many members have the cluster's findings in their metrics. Each asks all members at every scrape, so
	// if all did, the cost would grow with the square of their number. With only one, its stop would restart every alert.
	reporters = 3
	// findingsRelease is the first release that has the metric.
	findingsRelease = 7
)

// ReportsFindings says whether this node is one of the reporters.
func (v *View) ReportsFindings() bool {
	c, err := v.node.Cluster()
	return err == nil && isReporter(c.Meta.State(), c.Self.ID, c.Live.Up)
}

// isReporter chooses the live members with the lowest ids. That needs no leader, so both sides of a network partition report.
func isReporter(st *metadata.State, self ring.NodeID, up func(ring.NodeID) bool) bool {
	before := 0
	for i := range st.Members {
		m := &st.Members[i]
		if m.ID < self && !m.Gone() && !m.Staged && up(m.ID) && release.Of(m) >= findingsRelease {
			before++
		}
	}
	return before < reporters
}
