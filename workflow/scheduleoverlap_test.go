package workflow_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var hourly = workflow.Schedule{Name: "hourly", Cron: "@hourly"}

func hourlyKey(hour int) string { return hourly.Key(time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC)) }

// afterTwoFailedHours tells a story in which the runs of two hours have failed. A run notes its due time, and fails at a signal.
func afterTwoFailedHours(t *testing.T, then func(*testing.T, story)) {
	job := func(w *workflow.Run, n int) (int, error) {
		_, err := notesItsArgument(w, n)
		return 0, cmp.Or(err, number.Next(w).Err(), errGivenUp)
	}
	tell(t, 1, job, func(t *testing.T, s story) {
		kept := flow
		kept.Keep = oneDay
		s.deploy(s.Nodes(), kept.By(job), kept.On(hourly, time.Time.Hour))
		s.Skip(time.Minute)
		for hour := 1; hour <= 2; hour++ {
			s.Skip(time.Hour)
			s.signal(hourlyKey(hour), 1)
		}
		then(t, s)
	})
}

func TestRetryIsRefusedBesideAnotherRunOfItsSchedule(t *testing.T) {
	afterTwoFailedHours(t, func(t *testing.T, s story) {
		s.Skip(time.Hour)
		must(t, matches(flow.RetryAfresh(t.Context(), s.Node(0), hourlyKey(1)), ringcore.ErrConflict))
		url := "http://" + s.Node(0).Info().HTTPAddr + "/v1/services/flows/workflow.retry/" + hourlyKey(1)
		res, err := s.HTTPClient().Post(url, "application/json", strings.NewReader(`{"afresh":true}`))
		must(t, err)
		must(t, res.Body.Close())
		if res.StatusCode != http.StatusConflict {
			t.Fatalf("a retry by HTTP gets %s", res.Status)
		}
		must(t, flow.Retry(t.Context(), s.Node(0), hourlyKey(3)))
		must(t, flow.Kill(t.Context(), s.Node(0), hourlyKey(3)))
		must(t, flow.RetryAfresh(t.Context(), s.Node(0), hourlyKey(1)))
		s.Skip(time.Second)
		s.wantNotes("hourly", 1, 2, 3, 1)
	})
}

// The bare command is what an older client sends, and what remains of two retries that have passed their checks together.
func TestRetriedRunsOfAScheduleDoNotOverlap(t *testing.T) {
	retry := typed.Command[map[string]bool, any]{Service: "flows", Name: "workflow.retry"}
	afterTwoFailedHours(t, func(t *testing.T, s story) {
		s.Skip(time.Hour)
		for hour := 1; hour <= 2; hour++ {
			_, err := retry.Do(t.Context(), s.Node(0), hourlyKey(hour), map[string]bool{"afresh": true})
			must(t, err)
		}
		for runs := 3; runs <= 5; runs++ {
			s.Skip(10 * time.Minute)
			begun, err := notes.Do(t.Context(), s.Node(0), "hourly", none{})
			if len(begun) != runs {
				t.Fatalf("these runs have begun: %v, %v; want %d", begun, err, runs)
			}
			s.signal(hourlyKey(begun[runs-1]), 1)
		}
		s.Skip(time.Hour)
		s.wantCounts("hourly", 4, 0, 0, 0)
	})
}

func TestEditThatRepeatsARunWarns(t *testing.T) {
	for name, c := range map[string]struct {
		old     string
		changed workflow.Schedule
		extra   string // the key of the run too many, if any
	}{
		"later":          {daily.Cron, workflow.Schedule{Name: "daily", Cron: "0 22 * * *"}, "daily@2026-01-01T22:00:00Z"},
		"to the west":    {daily.Cron, workflow.Schedule{Name: "daily", Cron: daily.Cron, Zone: "America/New_York"}, "daily@2026-01-01T07:00:00Z"},
		"weekly":         {"0 2 * * THU", workflow.Schedule{Name: "daily", Cron: "0 2 * * SAT"}, dailyKey(3)},
		"monthly":        {"0 2 1 * *", workflow.Schedule{Name: "daily", Cron: "0 2 20 * *"}, dailyKey(20)},
		"renamed, later": {daily.Cron, workflow.Schedule{Name: "late", Cron: "0 22 * * *"}, "late@2026-01-01T22:00:00Z"},
		"renamed":        {"0 2,22 * * *", workflow.Schedule{Name: "late", Cron: "0 2,22 * * *"}, ""},
		"twice a day":    {daily.Cron, workflow.Schedule{Name: "daily", Cron: "0 2,22 * * *"}, ""},
		"before any run": {"0 2 * * MON", workflow.Schedule{Name: "daily", Cron: "0 2 * * SAT"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
				s.Skip(3 * time.Hour)
				s.deploy(s.Nodes(), flow.By(notesItsArgument), flow.On(c.changed, dayAndHour))
				s.Skip(time.Minute)
				if c.extra != "" {
					s.wantWarning(c.extra + " may repeat the work of " + dailyKey(1))
				} else if warnings := s.Warnings(); len(warnings) > 0 {
					t.Fatalf("warnings: %q", warnings)
				}
			}, flow.On(workflow.Schedule{Name: "daily", Cron: c.old}, dayAndHour))
		})
	}
}
