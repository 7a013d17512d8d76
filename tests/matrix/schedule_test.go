package matrix

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// schedule is the workload of schedules. Each minute has a run, or is counted as missed.
type schedule struct {
	*trial
	began time.Time
}

const (
	reportsBook book = "reports"

	scheduleBound = 20 * time.Second
)

var (
	everyMinute = workflow.Schedule{Name: "minute", Cron: "* * * * *", Overlap: true}
	reportRun   = workflow.Workflow[time.Time, none]{Service: string(reportsBook), Name: "report"}
	fileReport  = typed.Command[time.Time, none]{Service: string(reportsBook), Name: "file", Internal: true}
)

func newSchedule(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(reportsBook))
	return &schedule{trial: tr}
}

func minuteOf(t time.Time) int { return int(t.Unix() / 60) }

func (*schedule) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	parts := []workflow.Part{
		reportRun.On(everyMinute, func(due time.Time) time.Time { return due }),
		reportRun.By(func(w *workflow.Run, due time.Time) (none, error) {
			return workflow.Call(w, fileReport, "filed", due).Wait()
		}),
		fileReport.By(func(tx *ringcore.Tx, due time.Time) (none, error) {
			return none{}, enter(tx, newEntry("report", minuteOf(due)))
		}),
	}
	for _, method := range reportsBook.methods() {
		parts = append(parts, method)
	}
	return []ringcore.Service{workflow.Service(string(reportsBook), parts...)}
}

func (s *schedule) start() { s.began = time.Now() }

func (s *schedule) judge() []complaint {
	var cs complaints
	last := s.healed.Truncate(time.Minute).Add(time.Minute) // the first due time in the healed cluster
	time.Sleep(time.Until(last))
	var entries []entry
	var listed []workflow.ScheduleStatus
	err := s.await(func() error {
		entries, _ = s.read(reportsBook, new(complaints))
		if !slices.ContainsFunc(entries, func(e entry) bool { return e.Number >= minuteOf(last) }) {
			return errors.New("it has started no run since the cluster was healed")
		}
		return s.call(func(ctx context.Context, on *node.Node) (err error) {
			listed, err = workflow.Schedules(ctx, on, string(reportsBook))
			return err
		})
	})
	if err != nil {
		cs.add(isStuck, "%v; %s", err, s.whatWasSaid(string(reportsBook)))
		return cs.list()
	}
	counted := listed[0].Missed
	for due := s.began.Truncate(time.Minute).Add(time.Minute); !due.After(last); due = due.Add(time.Minute) {
		runs := slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.Number != minuteOf(due) })
		switch {
		case len(runs) > 1:
			cs.add(isDoubled, "the due time %s has had %d runs", clock(due), len(runs))
		case len(runs) == 0 && counted == 0:
			cs.add(isLostSilently, "the due time %s has had no run, and is not counted: %+v", clock(due), listed[0])
		case len(runs) == 0 && !s.mayStop():
			cs.add(isLost, "the due time %s has had no run: %+v", clock(due), listed[0])
		case len(runs) == 0:
			counted--
		case runs[0].At.Before(due.Add(-time.Second)): // the cluster's time is that of its clocks
			cs.add(isWrong, "the run for %s has come at %s", clock(due), clock(runs[0].At))
		case runs[0].At.Sub(due) > s.allowance(due, scheduleBound, s.mayStop()):
			cs.add(isLate, "the run for %s has come at %s; %s", clock(due), clock(runs[0].At), s.whatWasSaid(string(reportsBook)))
		}
	}
	return cs.list()
}
