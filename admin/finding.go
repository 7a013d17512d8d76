package admin

import (
	"context"
	"time"
)

// Finding is something about the cluster that a person should know. The status, the console, ringcore check and the metric
// ringcore_findings all report the same findings.
type Finding struct {
	Kind     string `json:"kind"`              // that of a cause or of a service's warning, or a word such as tls, parked or runs; other if its node does not say
	Severity string `json:"severity"`          // unavailable or degraded, as for a cause; warning or advice, which do not affect health
	Subject  string `json:"subject,omitempty"` // the name of a node or a service, never a key or a bucket; absent for the whole cluster
	Text     string `json:"text"`              // human-readable description
}

// The severities of a Finding, besides Degraded and Unavailable.
const (
	Warning = "warning" // a person should act
	Advice  = "advice"  // an improvement that can wait
)

// AllFindings returns everything that s reports, beginning with its causes. Unlike the field Findings, it also works for
// the status of an older node, or of a program's own Node.
func (s *StatusView) AllFindings() []Finding { return s.findingsWith(s.warnings()) }

// findingsWith returns the findings that follow from the other fields of s, and warnings in their place among them.
func (s *StatusView) findingsWith(warnings []Finding) []Finding {
	all := []Finding{}
	for _, c := range s.Causes {
		all = append(all, Finding{Kind: c.Kind, Severity: c.Severity, Subject: c.Node, Text: c.About})
	}
	for _, b := range s.Failing {
		all = append(all, Finding{Kind: "requests", Severity: Warning, Subject: b.Service, Text: b.Failure()})
	}
	all = append(all, warnings...)
	if s.Standby != nil && s.Standby.Advice != "" {
		all = append(all, Finding{Kind: "role", Severity: Warning, Text: s.Standby.Advice})
	}
	if s.Outgrown != "" {
		all = append(all, Finding{Kind: "outgrown", Severity: Advice, Text: s.Outgrown})
	}
	return all
}

// findingsReporter is a Node that can tell whether its scrapes are to include the cluster's findings.
type findingsReporter interface {
	ReportsFindings() bool
}

// findingsTimeout is how long a scrape waits for the other members. One that is silent for longer becomes a finding.
const findingsTimeout = 3 * time.Second

// findings counts the findings and the workers of the cluster's status. Texts are left out, since any user may read metrics.
func (m *metrics) findings() (all []Metric) {
	if m.reporter == nil || !m.reporter.ReportsFindings() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), findingsTimeout)
	defer cancel()
	s, err := m.node.Status(ctx)
	if err != nil {
		return nil // the node has no cluster, which has an alert of its own
	}
	counts := make(map[Finding]float64)
	for _, f := range s.Findings {
		f.Text = ""
		counts[f]++
	}
	for f, n := range counts {
		labels := map[string]string{"kind": f.Kind, "severity": f.Severity, "subject": f.Subject}
		all = append(all, Metric{Name: "findings", Help: "Findings in the status of the whole cluster.", Labels: labels, Value: n})
	}
	for service, n := range s.Workers {
		labels := map[string]string{"service": service}
		all = append(all, Metric{Name: "workers", Help: "Workers that have called any node in the last minute.", Labels: labels, Value: float64(n)})
	}
	return all
}
