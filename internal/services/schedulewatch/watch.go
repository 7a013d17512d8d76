// Package schedulewatch is the query by which a node learns whether the schedules of a service keep up. Package workflow
// answers it from their stored records, so status and metrics are right after any restart or failover.
package schedulewatch

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/alarm"
)

const (
	// Capability says that all members answer Query, and that runs report their outcomes to their schedules.
	Capability = "workflow-watch"
	// Query takes Histories, and returns a Finding for each.
	Query = "workflow.watch"
	// Key has the records of all schedules of a service.
	Key = "workflow.schedules"
	// AlarmPrefix and a schedule's name are the name of its alarm.
	AlarmPrefix = "workflow.schedule."
	// WarningKind is the label under which the metrics count the warnings of schedules.
	WarningKind = "schedule_failed"
)

// Histories are what nodes remember of their schedules, by name. The node that answers may not declare them all, and
// a schedule has no record before its first due time is taken up.
type Histories map[string]alarm.Args

// Add keeps the history that goes back furthest.
func (all Histories) Add(name string, h alarm.Args) {
	known, found := all[name]
	if !found || beginning(h).Before(beginning(known)) {
		all[name] = h
	}
}

func beginning(h alarm.Args) time.Time {
	if len(h.Earlier) > 0 {
		return h.Earlier[0].Since
	}
	return h.Since
}

// Finding is the state of one schedule.
type Finding struct {
	Name        string    `json:"name"`
	LastSuccess time.Time `json:"last_success,omitzero"`
	Warning     string    `json:"warning,omitempty"` // empty unless the schedule is behind
}
