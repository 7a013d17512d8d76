package workflow_test

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/workflow"
)

// A report runs every night at 02:30 in Berlin, for the day before. Nobody has to start it.
func ExampleSchedule() {
	report := workflow.Workflow[string, string]{Service: "reports", Name: "report", StopOnCancel: true}
	onReport := func(_ *workflow.Run, day string) (string, error) { return "the report of " + day, nil }
	nightly := workflow.Schedule{Name: "nightly", Cron: "30 2 * * *", Zone: "Europe/Berlin"}
	dayBefore := func(due time.Time) string {
		year, month, day := due.Date()
		return time.Date(year, month, day-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) // UTC skips no hour
	}
	node, stop := startNode(workflow.Service("reports", report.By(onReport), report.On(nightly, dayBefore)))
	defer stop()

	schedules, err := workflow.Schedules(context.Background(), node, "reports")
	exitOn(err)
	for _, s := range schedules {
		fmt.Println(s.Name, "starts", s.Workflow, "at", s.Cron, "in", s.Zone)
	}
	fmt.Println(nightly.Key(time.Date(2027, 1, 5, 1, 30, 0, 0, time.UTC)))
	// Output:
	// nightly starts report at 30 2 * * * in Europe/Berlin
	// nightly@2027-01-05T01:30:00Z
}
