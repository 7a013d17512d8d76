package stories

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A simulation begins at midnight on Thursday, 1 January 2026, in UTC.
var everyNight = workflow.Schedule{Name: "nightly", Cron: "0 2 * * *", Zone: "Europe/Berlin"}

const wholeDay = 24 * time.Hour

func nightKey(day int) string { return everyNight.Key(time.Date(2026, 1, day, 1, 0, 0, 0, time.UTC)) }

// priceList is a job that publishes the prices of its due time.
type priceList struct {
	overdue time.Duration

	mu        sync.Mutex
	mood      string // "down", "refuses", "asks" for an approval, or empty
	published []string
	ids       map[string]string // by due time
}

func (p *priceList) set(mood string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mood = mood
}

func (p *priceList) publish(_ context.Context, run typed.Run, due string) (asks bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first := p.ids[due]; first != "" && first != run.ID {
		p.published = append(p.published, "another ID")
	}
	p.ids[due] = run.ID
	switch p.mood {
	case "down":
		return false, errors.New("the shop is down")
	case "refuses":
		return false, typed.NewError("bad_prices", 422)
	}
	p.published = append(p.published, due)
	return p.mood == "asks", nil
}

func (p *priceList) want(t *testing.T, want ...string) {
	t.Helper()
	time.Sleep(time.Second)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.published, want) {
		t.Fatalf("published %q, want %q", p.published, want)
	}
}

func (p *priceList) release(schedules ...workflow.Schedule) ringcore.Service {
	job := workflow.Workflow[string, none]{Service: "prices", Name: "job", Overdue: p.overdue}
	publish := typed.Task[string, bool]{Service: "prices", Name: "publish", Retry: typed.Retry{Tries: 1}}
	approve := workflow.Signal[none]{Service: "prices", Name: "approve"}
	parts := []workflow.Part{approve, publish.By(p.publish), job.By(func(w *workflow.Run, due string) (none, error) {
		asks, err := workflow.Do(w, publish, due).Wait()
		if asks {
			return approve.Next(w).Wait()
		}
		return none{}, err
	})}
	for _, s := range schedules {
		parts = append(parts, job.On(s, func(due time.Time) string { return due.Format("Jan2/15:04") }))
	}
	return workflow.Service("prices", parts...)
}

func priceStory(t *testing.T, nodes int, schedule workflow.Schedule, story func(*testing.T, *site, *priceList)) {
	p := &priceList{ids: make(map[string]string)}
	simulateRelease(t, nodes, []ringcore.Service{p.release(schedule)}, func(t *testing.T, s *site) { story(t, s, p) })
}

// wantBehind checks the status of each node. Without words, no schedule may warn.
func (s *site) wantBehind(words ...string) {
	s.t.Helper()
	time.Sleep(time.Second)
	for _, n := range s.Nodes() {
		_, status := s.Request(n, http.MethodGet, "/v1/cluster/status", "")
		s.Must(testcluster.Mentions(status, words...))
		if len(words) == 0 && strings.Contains(status, "the schedule") {
			s.t.Fatalf("a schedule warns: %s", status)
		}
	}
}

func (s *site) wantScheduleMetrics(behind int, lastSuccess string) {
	s.t.Helper()
	const labels = `{schedule="nightly",service="prices"} `
	_, metrics := s.Request(s.Node(0), http.MethodGet, "/metrics", "")
	s.Must(testcluster.Mentions(metrics, fmt.Sprint("ringcore_schedule_behind", labels, behind), "ringcore_schedule_last_success_timestamp_seconds"+labels+lastSuccess,
		fmt.Sprint(`ringcore_service_warnings{kind="schedule_failed",service="prices"} `, behind)))
}

func TestScheduleWarnsWhileItsRunWaits(t *testing.T) {
	priceStory(t, 1, everyNight, func(t *testing.T, s *site, p *priceList) {
		p.set("asks")
		s.Skip(110 * time.Minute)
		s.wantBehind()
		s.Skip(20 * time.Minute)
		s.wantBehind("nightly is behind since 2026-01-01T02:00:00+01:00", nightKey(1)+" has not ended")
		s.wantScheduleMetrics(1, "0")
		s.Skip(35 * wholeDay)
		s.wantBehind("since 2026-01-01", nightKey(1)+" has not ended")
		s.exits(base.ExitRefused, "workflow trigger prices nightly", nightKey(1), "no Overlap")

		p.set("")
		s.ok("call prices approve " + nightKey(1))
		s.Skip(2 * time.Hour)
		const advice = "workflow trigger prices nightly --due 2026-02-05T01:00:00Z"
		s.wantBehind("was skipped", advice)
		s.ok(advice, "started")
		p.want(t, "Jan1/02:00", "Feb5/02:00")
		s.wantBehind()
		s.wantScheduleMetrics(0, "1.77026")
		s.ok("workflow schedules prices", "1 started, 35 skipped", "succeeded  2026-02-05 05:1")
	})
}

func TestFrequentScheduleWarnsAfterItsWorkflowsOverdue(t *testing.T) {
	often := workflow.Schedule{Name: "often", Cron: "*/2 * * * *", Overlap: true}
	p := &priceList{ids: make(map[string]string), mood: "asks", overdue: 80 * time.Minute}
	simulateRelease(t, 1, []ringcore.Service{p.release(often)}, func(_ *testing.T, s *site) {
		s.Skip(79 * time.Minute)
		s.wantBehind()
		s.Skip(4 * time.Minute)
		s.wantBehind("often is behind since 2026-01-01T00:02:00Z")
	})
}

func TestScheduleThatOneNodeRenamesWarnsAndIsMadeUp(t *testing.T) {
	renamed := everyNight
	renamed.Name = "renamed"
	priceStory(t, 2, everyNight, func(t *testing.T, s *site, p *priceList) {
		for _, name := range []string{"n1", "n2"} { // one of them leads the schedules' key
			canary := func() *node.Node {
				return s.Node(slices.IndexFunc(s.Nodes(), func(n *node.Node) bool { return n.Name() == name }))
			}
			s.deploy(p.release(renamed), canary())
			s.Skip(wholeDay)
			s.wantBehind("nightly is behind", "renamed is behind", "until all members declare it")
			s.deploy(p.release(everyNight), canary())
			s.Skip(time.Minute)
			s.wantBehind()
		}
		p.want(t, "Jan1/02:00", "Jan2/02:00")
		s.ok("workflow schedules prices", "2 started, 0 skipped, 0 missed")
	})
}

func TestSaturdaysFailureIsThereOnMonday(t *testing.T) {
	weekly := everyNight
	weekly.Cron = "0 2 * * SAT"
	priceStory(t, 1, weekly, func(t *testing.T, s *site, p *priceList) {
		p.set("refuses")
		s.Skip(4*wholeDay + 9*time.Hour)
		s.restartWithHolds(nil)
		s.ok("workflow list prices", "no such runs")
		s.wantBehind(nightKey(3), "has failed: bad prices")
		p.set("")
		s.Skip(5 * wholeDay)
		s.wantBehind()
		listed := strings.Join(strings.Fields(s.ok("workflow schedules prices")), " ")
		s.Must(testcluster.Mentions(listed, "2026-01-10T02:00:00+01:00 completed - 2026-01-03T02:00:00+01:00 failed bad prices"))

		s.ok("workflow trigger prices nightly --due 2026-01-03T02:00:00+01:00", "started the run "+nightKey(3))
		s.Skip(2 * wholeDay)
		s.ok("workflow trigger prices nightly", nightKey(10), "already completed")
		p.want(t, "Jan10/02:00", "Jan3/02:00")
	})
}

func TestScheduleThatIsPutBackRunsNoStaleDueTime(t *testing.T) {
	monthly := everyNight
	monthly.Cron = "0 2 1 * *"
	for name, days := range map[string]time.Duration{"same machine": 90, "new machine": 116} {
		t.Run(name, func(t *testing.T) {
			priceStory(t, 1, monthly, func(t *testing.T, s *site, p *priceList) {
				s.Skip(wholeDay)
				s.deploy(p.release(), s.Nodes()...)
				s.Skip(days * wholeDay)
				s.wantBehind()
				if name == "new machine" {
					old := s.Node(0)
					s.Join(testcluster.Services(p.release()))
					s.Settle()
					s.Leave(old)
				}
				s.deploy(p.release(monthly), s.Nodes()...)
				s.Skip(time.Minute)
				p.want(t, "Jan1/02:00")
				s.wantBehind("2026-04-01T00:00:00Z was missed")
				s.Skip(30 * wholeDay)
				p.want(t, "Jan1/02:00", "May1/02:00")
				s.wantBehind()
			})
		})
	}
}

func TestBulkRetryResumesOnlyTheLatestRunOfASchedule(t *testing.T) {
	often := workflow.Schedule{Name: "often", Cron: "*/15 * * * *"}
	priceStory(t, 1, often, func(t *testing.T, s *site, p *priceList) {
		p.set("down")
		s.Skip(61 * time.Minute)
		p.set("")
		said := s.ok("workflow retry prices --state failed")
		p.want(t, "Jan1/01:00")
		s.Must(testcluster.Mentions(said, "has moved on"))
		s.wantBehind()

		p.set("down")
		s.Skip(15 * time.Minute)
		p.set("asks")
		s.ok("workflow retry prices often@2026-01-01T00:15:00Z")
		time.Sleep(time.Second)
		s.ok("workflow retry prices --state failed") // neither this nor the next due time overlaps with that run
		s.Skip(15 * time.Minute)
		p.want(t, "Jan1/01:00", "Jan1/00:15")

		often.Overlap = true
		s.deploy(p.release(often), s.Nodes()...)
		s.ok("workflow retry prices --state failed -o json", `"resumed": 3`)
	})
}

func TestListGivesTheErrorOfAFailedRun(t *testing.T) {
	priceStory(t, 1, everyNight, func(_ *testing.T, s *site, p *priceList) {
		p.set("down")
		s.Skip(2 * time.Hour)
		s.restartWithHolds(map[string]int{"workflow-packed": 0})
		p.set("refuses")
		s.Skip(wholeDay)
		s.ok("workflow list prices --state failed", "the shop is down", "bad prices")
	})
}

func TestRunsAreCountedAndWatchedAfterAFailover(t *testing.T) {
	priceStory(t, 3, everyNight, func(_ *testing.T, s *site, p *priceList) {
		p.set("down")
		s.Skip(4 * wholeDay)
		p.set("")
		s.ok(`call prices job newest "by-hand"`)
		time.Sleep(time.Second)
		s.Kill(s.Node(2))
		time.Sleep(5 * time.Second)
		s.wantBehind(nightKey(4), "the shop is down")
		_, page := s.Request(s.Node(0), http.MethodPost, "/v1/services/prices/workflow.runs", `{"limit":0}`)
		s.Must(testcluster.Mentions(page, `"counts":{"all":5,"attention":4,"completed":1,"failed":4}`, `"key":"`+nightKey(4)))
		_, refusal := s.Request(s.Node(0), http.MethodPost, "/v1/services/prices/workflow.runs", `{"state":"stuck"}`)
		s.Must(testcluster.Mentions(refusal, "bad_request", "no state"))
	})
}

func TestDueTimeThatIsStartedByHandHasTheSchedulesIDs(t *testing.T) {
	priceStory(t, 1, everyNight, func(t *testing.T, s *site, p *priceList) {
		p.set("down")
		s.Skip(2 * time.Hour)
		p.set("")
		s.ok("workflow free prices " + nightKey(1))
		s.ok("call prices job " + nightKey(1) + ` "Jan1/02:00"`)
		p.want(t, "Jan1/02:00")
		s.wantBehind()
	})
}

func TestTriggerStartsADueTimeOnce(t *testing.T) {
	priceStory(t, 1, everyNight, func(t *testing.T, s *site, p *priceList) {
		const trigger = "workflow trigger prices nightly"
		s.exits(base.ExitFailed, "workflow trigger prices daily", "no schedule")
		s.exits(base.ExitUsage, trigger+" --due yesterday", "not a time")
		s.exits(base.ExitUsage, trigger+" --due 2026-01-01T01:00:00Z", "has not passed")
		s.exits(base.ExitUsage, trigger+" --due 2025-12-30T02:00:00Z", "does not match", "2025-12-31T02:00:00+01:00")

		s.ok(trigger + " --due 2025-12-24T01:00:00Z")
		p.want(t, "Dec24/02:00")
		p.set("asks")
		s.ok(trigger, "started the run "+nightKey(0))
		s.ok(trigger, "already running")
		s.wantBehind()
		s.Skip(wholeDay)
		s.ok("workflow cancel prices " + nightKey(0))
		time.Sleep(time.Second)
		s.exits(base.ExitRefused, trigger+" --due 2025-12-31T01:00:00Z", "state is canceled")

		p.set("")
		s.ok("service pause prices")
		s.Skip(wholeDay)
		s.wantBehind("paused or overloaded")
		s.exits(base.ExitTimeout, trigger+" --timeout 1s", nightKey(2), "is stored")
		s.ok("service resume prices")
		s.Skip(time.Minute)
		p.want(t, "Dec24/02:00", "Dec31/02:00", "Jan2/02:00")
		s.ok("workflow schedules prices", "1 started, 1 skipped, 0 missed")
		s.wantBehind()
	})
}

func TestScheduleLearnsTheOutcomesOfAnUpgrade(t *testing.T) {
	priceStory(t, 1, everyNight, func(_ *testing.T, s *site, p *priceList) {
		for mood, words := range map[string][]string{"": nil, "refuses": {"is behind", "bad prices"}} {
			p.set(mood)
			s.restartWithHolds(map[string]int{"workflow-watch": 0})
			s.Skip(2 * wholeDay)
			s.exits(base.ExitRefused, "workflow trigger prices nightly", "workflow-watch")
			s.restartWithHolds(nil)
			s.wantBehind(words...)
		}
	})
}

func TestDueTimeThatIsAskedForTwiceOverlapsWithNoRetriedRun(t *testing.T) {
	for name, triggers := range map[string]int{"trigger and schedule": 1, "repeated trigger": 3} {
		t.Run(name, func(t *testing.T) {
			priceStory(t, 1, everyNight, func(t *testing.T, s *site, p *priceList) {
				p.set("down")
				s.Skip(2 * wholeDay)
				p.set("asks")
				s.ok("workflow retry prices " + nightKey(1))
				p.want(t, "Jan1/02:00")
				s.ok("service pause prices")
				s.Skip(wholeDay)
				for range triggers {
					s.exits(base.ExitTimeout, "workflow trigger prices nightly --timeout 1s", "is stored")
				}
				s.ok("service resume prices")
				s.Skip(time.Minute)
				p.want(t, "Jan1/02:00")
				s.ok("workflow schedules prices", "2 started, 1 skipped, 0 missed")
			})
		})
	}
}

func TestRetryByKeyIsRefusedBesideAnotherRunOfItsSchedule(t *testing.T) {
	priceStory(t, 1, everyNight, func(t *testing.T, s *site, p *priceList) {
		p.set("down")
		s.Skip(wholeDay)
		p.set("asks")
		s.Skip(wholeDay)
		retry := "workflow retry prices " + nightKey(1)
		s.exits(base.ExitRefused, retry, nightKey(2)+" has not ended", "no Overlap")
		s.ok("workflow retry prices "+nightKey(2), "it is running")
		p.want(t, "Jan2/02:00")

		overlapping := everyNight
		overlapping.Overlap = true
		s.deploy(p.release(overlapping), s.Nodes()...)
		s.ok(retry, "resumed")
	})
}

func TestWarningNamesTheRunThatWaitsAfterAFailure(t *testing.T) {
	priceStory(t, 1, everyNight, func(_ *testing.T, s *site, p *priceList) {
		p.set("refuses")
		s.Skip(wholeDay)
		p.set("asks")
		s.Skip(wholeDay)
		s.wantBehind(nightKey(1), "bad prices", nightKey(2)+" has not ended")
	})
}
