package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// serviceWarnings has one finding for each warning that the vnodes of any nodes have raised.
func serviceWarnings(nodes map[ring.NodeID]nodeStatus) (warnings []admin.Finding) {
	type identity struct{ service, kind, subject string }
	all := make(map[identity]*host.Warning)
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		for _, w := range nodes[node].Raised {
			id := identity{w.Service, w.Kind, w.Subject}
			sum := all[id]
			if sum == nil {
				all[id] = &w
				continue
			}
			sum.Count += w.Count
			if w.Last.After(sum.Last) {
				sum.Last = w.Last
			}
		}
	}
	for _, w := range bucketWarnings(nodes) {
		id := identity{w.Service, w.Kind, w.Subject}
		all[id] = cmp.Or(all[id], w)
	}
	for _, w := range all {
		text := fmt.Sprintf("%s (%s: %d, last at %s)", w, w.Kind, w.Count, w.Last.UTC().Format(time.RFC3339))
		warnings = append(warnings, warningOf(w.Kind, w.Service, text))
	}
	return warnings
}

// bucketWarnings finds the second buckets that no single node has seen beside the first.
func bucketWarnings(nodes map[ring.NodeID]nodeStatus) map[string]*host.Warning {
	all := make(map[string]*host.Warning)
	ids := slices.Sorted(maps.Keys(nodes))
	for _, a := range ids {
		for service, first := range nodes[a].Buckets {
			for _, b := range ids {
				second := nodes[b].Buckets[service]
				if first.Conflicts(second) && !second.Since.Before(first.Since) {
					all[service] = &host.Warning{Service: service, Kind: statebucket.WarningKind, Text: first.Warning(second), Count: 1, Last: second.Since}
				}
			}
		}
	}
	return all
}

// warningMetrics count the warnings of this node's vnodes and schedules.
func (c *Cluster) warningMetrics() []admin.Metric {
	type series struct{ service, kind string }
	current := make(map[series]float64)
	total := make(map[series]float64)
	for _, kind := range c.Vnodes.WarningKinds() {
		current[series{kind.Service, kind.Kind}] = float64(len(kind.Current))
		total[series{kind.Service, kind.Kind}] = float64(kind.Total)
	}
	all, behind := scheduleWatcher{c.Router.Query}.metrics(c.ownSchedules())
	for service, n := range behind {
		current[series{service, schedulewatch.WarningKind}] += n
	}
	for s := range current {
		for _, m := range []admin.Metric{
			gauge("service_warnings", "Different warnings of a service that status shows.", current[s]),
			counter("service_warnings_total", "Times that a service's vnodes have raised a warning.", total[s]),
		} {
			m.Labels = map[string]string{"service": s.service, "kind": s.kind}
			all = append(all, m)
		}
	}
	return all
}
