package workflow_test

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/workflow"
)

// The stories of this file lose the nodes that remember since when they have had a schedule's times.

func dailyAt(hour string) []workflow.Part {
	return []workflow.Part{flow.By(notesItsArgument), flow.On(workflow.Schedule{Name: "daily", Cron: "0 " + hour + " * * *"}, dayAndHour)}
}

func pausedConfig(parts ...workflow.Part) ringcore.Config {
	cfg := config(parts...)
	cfg.Pause = []string{"flows"}
	return cfg
}

// newMachines are the ways in which a cluster's data gets to nodes that have not run it before.
var newMachines = map[string]func(story){
	"switch-over": func(s story) { s.SwitchOver() },
	"restore":     func(s story) { s.Restore(s.Backup()) },
	"join and leave": func(s story) {
		old := s.Node(0)
		s.JoinWith(pausedConfig(dailyAt("2")...))
		s.Settle()
		s.Leave(old)
	},
}

func TestFirstDueTimesOutlastAPauseAndNewMachines(t *testing.T) {
	for name, move := range newMachines {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
				s.deployPaused(dailyAt("2")...)
				s.Settle()
				s.Skip(oneDay + 3*time.Hour)
				s.Backup() // it must not take a due time up
				s.Skip(oneDay)
				move(s)
				s.deploy(s.Nodes(), dailyAt("2")...)
				s.Skip(time.Minute)
				s.wantNotes("daily", 302)
				s.wantCounts("daily", 1, 0, 2, 0)
			}, flow.On(daily, dayAndHour))
		})
	}
}

func TestNodeThatJoinsAndLeavesInAPauseHidesNoDueTime(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.deployPaused(dailyAt("2")...)
		s.Settle()
		s.Skip(3 * time.Hour)
		newcomer := s.JoinWith(pausedConfig(dailyAt("2")...))
		s.Settle()
		s.Leave(newcomer)
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.Skip(time.Minute)
		s.wantNotes("daily", 102)
	}, flow.On(daily, dayAndHour))
}

func TestLeavingNodeTellsAnotherReleaseOfItsDueTimes(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.deployPaused(dailyAt("2")...)
		s.Settle()
		s.Skip(3 * time.Hour)
		old := s.Node(0)
		s.JoinWith(pausedConfig(dailyAt("9")...))
		s.JoinWith(pausedConfig(dailyAt("9")...))
		s.Settle()
		must(s.t, old.Drain(s.t.Context(), true)) // so that a node of the other release leads the schedule's key
		s.Leave(old)
		s.deploy(s.Nodes(), dailyAt("9")...)
		s.Skip(time.Minute)
		s.wantNotes("daily", 102)
	}, flow.On(daily, dayAndHour))
}

func TestChangesOutlastAPauseAndNewMachines(t *testing.T) {
	for name, move := range newMachines {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
				s.Skip(oneDay)
				s.deployPaused(dailyAt("5,6")...)
				s.Settle()
				s.Skip(oneDay)
				s.Backup()
				s.deployPaused(dailyAt("2")...)
				s.Settle()
				s.Skip(3 * time.Hour)
				move(s)
				s.deploy(s.Nodes(), dailyAt("2")...)
				s.Skip(time.Minute)
				s.wantNotes("daily", 102, 302)
				s.wantCounts("daily", 2, 0, 2, 0)
				if warnings := s.Warnings(); len(warnings) > 0 {
					t.Errorf("warnings: %q", warnings)
				}
			}, flow.On(daily, dayAndHour))
		})
	}
}

func TestRestoreFromBeforeAChangeWarnsOfADayWithoutARun(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.deploy(s.Nodes(), dailyAt("5")...)
		s.Skip(oneDay)
		backup := s.Backup()
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.Kill(s.Node(0))
		s.Skip(3 * time.Hour)
		s.Restore(backup)
		s.wantWarning("as it may have been before a restore, start " + dailyKey(2) + " by hand")
	}, flow.On(daily, dayAndHour))
}
