package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A schedule for each tenant, made at run time: the tenant's key stores the schedule, and has one timer. The timer's command
// starts a workflow run and sets the next timer. Both are part of its commit, so no crash loses a due time or starts it twice.

// Times says when a tenant's report is due.
type Times struct {
	Cron string `json:"cron"`
	Zone string `json:"zone"`
}

// ReportSchedule is the state of a tenant's key.
type ReportSchedule struct {
	Times   Times     `json:"times"`
	Next    time.Time `json:"next"`
	LastRun string    `json:"last_run,omitempty"` // the key of the latest run
}

// Report is the arguments of one run.
type Report struct {
	Tenant string    `json:"tenant"`
	Due    time.Time `json:"due"`
}

var (
	setSchedule    = typed.Command[Times, ReportSchedule]{Service: "reports", Name: "set-schedule"}
	deleteSchedule = typed.Command[none, none]{Service: "reports", Name: "delete-schedule"}
	listSchedules  = typed.Cover[none, ReportSchedule]{Service: "reports", Name: "schedules"}
	reportDue      = typed.Command[none, none]{Service: "reports", Name: "due", Internal: true}

	report      = workflow.Workflow[Report, none]{Service: "reports", Name: "report", StopOnCancel: true}
	writeReport = typed.Task[string, none]{Service: "reports", Name: "write", Timeout: 10 * time.Minute, Retry: forever}
)

const reportTimer = "report"

func reports(write outside) ringcore.Service {
	return workflow.Service("reports",
		setSchedule.By(typed.Update(onSetSchedule)), deleteSchedule.By(onDeleteSchedule), listSchedules.By(scheduleIn),
		reportDue.By(typed.Update(onReportDue)), report.By(onReport), writeReport.By(write))
}

// onSetSchedule creates or changes a schedule. Setting the same times again leaves the timer alone: it may be overdue, as
// during a pause, and a new one would skip that report.
func onSetSchedule(tx *ringcore.Tx, s *ReportSchedule, times Times) (ReportSchedule, error) {
	if !typed.IsNew(tx) && times == s.Times {
		return *s, nil
	}
	s.Times = times
	err := s.planNext(tx)
	return *s, err
}

// planNext replaces the key's timer. It counts from now, so all due times that pass during downtime share one run.
func (s *ReportSchedule) planNext(tx *ringcore.Tx) error {
	next, err := workflow.Schedule{Cron: s.Times.Cron, Zone: s.Times.Zone}.Next(tx.Now())
	if err != nil {
		return err
	}
	s.Next = next.UTC()
	return reportDue.At(tx, reportTimer, next, none{})
}

// onReportDue gives each run a key of its own, so a run that fails or waits does not keep the next from starting.
func onReportDue(tx *ringcore.Tx, s *ReportSchedule, _ none) (none, error) {
	tenant := string(tx.Key())
	s.LastRun = tenant + "@" + s.Next.Format(time.RFC3339)
	if err := report.Command().Send(tx, s.LastRun, Report{Tenant: tenant, Due: s.Next}); err != nil {
		return none{}, err
	}
	return none{}, s.planNext(tx)
}

// onDeleteSchedule leaves the runs that have started alone.
func onDeleteSchedule(tx *ringcore.Tx, _ none) (none, error) {
	tx.Cancel(reportTimer)
	tx.Delete(tx.Key())
	return none{}, nil
}

func scheduleIn(_ none, _ []byte, r ringcore.Record) (ReportSchedule, bool, error) {
	s, err := typed.Records[ReportSchedule]{}.Parse(r.Value)
	return s, err == nil, err
}

func onReport(w *workflow.Run, r Report) (none, error) {
	return workflow.Do(w, writeReport, r.Tenant).Wait()
}
