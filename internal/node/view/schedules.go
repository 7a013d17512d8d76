package view

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata/ring"
)

// scheduleTimeout is how long a status or a scrape waits for the records of schedules.
const scheduleTimeout = 2 * time.Second

// declaredSchedules are the schedules of some nodes, by service.
type declaredSchedules map[string]schedulewatch.Histories

func (all declaredSchedules) of(service string) schedulewatch.Histories {
	if all[service] == nil {
		all[service] = make(schedulewatch.Histories)
	}
	return all[service]
}

// ownSchedules returns those that this node declares. A standby starts no runs, so it has none to watch.
func (c *Cluster) ownSchedules() declaredSchedules {
	if c.Capability(schedulewatch.Capability) == 0 {
		return nil
	}
	own := make(declaredSchedules)
	for _, h := range c.Alarms.Histories() {
		name, isSchedule := strings.CutPrefix(h.Name, schedulewatch.AlarmPrefix)
		if isSchedule && c.Meta.Ring().Policy.RoleOf(h.Service) == ring.Primary {
			own.of(h.Service).Add(name, h.Args)
		}
	}
	return own
}

// scheduleWatcher asks services whether their schedules are behind.
type scheduleWatcher struct {
	query func(ctx context.Context, service string, call wire.Call) ([]byte, error)
}

// scheduleReport is one service's answer about its schedules.
type scheduleReport struct {
	service  string
	findings []schedulewatch.Finding
	err      error
}

func (w scheduleWatcher) watch(ctx context.Context, declared declaredSchedules) (reports []*scheduleReport) {
	ctx, cancel := context.WithTimeout(ctx, scheduleTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for service, histories := range declared {
		r := &scheduleReport{service: service}
		reports = append(reports, r)
		asking.Go(func() { r.findings, r.err = w.ask(ctx, service, histories) })
	}
	asking.Wait()
	return reports
}

func (w scheduleWatcher) ask(ctx context.Context, service string, histories schedulewatch.Histories) (findings []schedulewatch.Finding, _ error) {
	args, err := json.Marshal(histories)
	if err != nil {
		return nil, err
	}
	ctx = tracing.Suppress(ctx) // else each scrape would begin a trace
	reply, err := w.query(ctx, service, wire.Call{Key: []byte(schedulewatch.Key), Body: header.Header{}.Call(schedulewatch.Query, args)})
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(reply, &findings)
	return findings, err
}

// warnings name the schedules that any node declares, and that are behind.
func (w scheduleWatcher) warnings(ctx context.Context, nodes map[ring.NodeID]nodeStatus) (warnings []admin.Finding) {
	declared := make(declaredSchedules)
	for id := range nodes {
		for service, histories := range nodes[id].Schedules {
			for name, h := range histories {
				declared.of(service).Add(name, h)
			}
		}
	}
	for _, r := range w.watch(ctx, declared) {
		if r.err != nil {
			warnings = append(warnings, warningOf("schedule", r.service, fmt.Sprintf("service %s: its schedules could not be checked: %v", r.service, r.err)))
		}
		for _, f := range r.findings {
			if f.Warning != "" {
				warnings = append(warnings, warningOf("schedule", r.service, fmt.Sprintf("service %s: %s (%s)", r.service, f.Warning, schedulewatch.WarningKind)))
			}
		}
	}
	return warnings
}

// metrics also returns how many schedules of each service are behind. It leaves out those that cannot be read.
func (w scheduleWatcher) metrics(own declaredSchedules) (all []admin.Metric, behind map[string]float64) {
	behind = make(map[string]float64)
	for _, r := range w.watch(context.Background(), own) {
		for _, f := range r.findings {
			behind[r.service] += oneIf(f.Warning != "")
			for _, m := range []admin.Metric{
				gauge("schedule_behind", "1 while the schedule's latest due time has no completed run, after a grace period.", oneIf(f.Warning != "")),
				gauge("schedule_last_success_timestamp_seconds", "When the schedule's latest completed run has ended; 0 if none has.", float64(max(f.LastSuccess.Unix(), 0))),
			} {
				m.Labels = map[string]string{"service": r.service, "schedule": f.Name}
				all = append(all, m)
			}
		}
	}
	return all, behind
}
