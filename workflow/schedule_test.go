package workflow_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A simulation begins at midnight, on 1 January 2026 in UTC.
var daily = workflow.Schedule{Name: "daily", Cron: "0 2 * * *"}

const oneDay = 24 * time.Hour

func dailyKey(day int) string { return daily.Key(time.Date(2026, 1, day, 2, 0, 0, 0, time.UTC)) }

func dayAndHour(due time.Time) int { return 100*due.Day() + due.Hour() }

// notesItsArgument writes to the ledger of its schedule.
func notesItsArgument(w *workflow.Run, n int) (int, error) {
	name, _, _ := strings.Cut(w.Key(), "@")
	return workflow.Call(w, note, name, n).Wait()
}

func (s story) schedule(name string) workflow.ScheduleStatus {
	s.t.Helper()
	all, err := workflow.Schedules(s.t.Context(), s.Node(0), "flows")
	must(s.t, err)
	return all[slices.IndexFunc(all, func(status workflow.ScheduleStatus) bool { return status.Name == name })]
}

func (s story) wantCounts(name string, started, skipped, missed, refused int) {
	s.t.Helper()
	if got := s.schedule(name); got.Started != started || got.Skipped != skipped || got.Missed != missed || got.Refused != refused {
		s.t.Fatalf("got %+v, want %d started, %d skipped, %d missed, %d refused", got, started, skipped, missed, refused)
	}
}

// outsider is another system, which does the work of each idempotency key once.
type outsider struct {
	mu   sync.Mutex
	done map[string]string
}

func (p *outsider) do(_ context.Context, run typed.Run, work string) (none, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done[run.ID] = work
	return none{}, nil
}

func (p *outsider) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = make(map[string]string)
}

func (p *outsider) want(t *testing.T, want ...string) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if got := slices.Sorted(maps.Values(p.done)); !slices.Equal(got, want) {
		t.Fatalf("the other system has done %q, want %q", got, want)
	}
}

// nightlyJob is the program of docs/services/schedules.md, with the default Retry and Overlap.
func nightlyJob(files *outsider) ringcore.Config {
	report := workflow.Workflow[string, none]{Service: "reports", Name: "report"}
	export := typed.Task[string, none]{Service: "reports", Name: "export"}
	nightly := workflow.Schedule{Name: "nightly", Cron: "30 2 * * *", Zone: "Europe/Berlin"}
	dayBefore := func(due time.Time) string {
		year, month, day := due.Date()
		return time.Date(year, month, day-1, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) // UTC skips no hour
	}
	onReport := func(w *workflow.Run, day string) (none, error) { return workflow.Do(w, export, day).Wait() }
	reports := workflow.Service("reports", report.By(onReport), report.On(nightly, dayBefore), export.By(files.do))
	return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{reports}}
}

// crashNodes is the size of a cluster under CrashAtEachStep: make soak has failovers too.
func crashNodes() int {
	if testenv.Soaking() {
		return 3
	}
	return 1
}

func TestNightlyJobSurvivesACrashAtEachStep(t *testing.T) {
	var files outsider
	ringcoretest.CrashAtEachStep(t, crashNodes(), nightlyJob(&files), func(t *testing.T, c *ringcoretest.Cluster) {
		files.reset()
		c.Skip(26 * time.Hour)
		files.want(t, "2025-12-31", "2026-01-01")
		all, err := workflow.Schedules(t.Context(), typed.Client(c.Client(client.Config{})), "reports")
		if err != nil || all[0].Started != 2 || !all[0].LastSkip.IsZero() {
			t.Fatalf("got %+v, %v", all, err)
		}
	})
}

func TestRestoredScheduleRepeatsItsRunUnderTheSameIDs(t *testing.T) {
	var files outsider
	files.reset()
	ringcoretest.Simulate(t, 1, nightlyJob(&files), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Skip(oneDay)
		backup := c.Backup()
		c.Skip(oneDay)
		c.Restore(backup)
		c.Skip(oneDay)
		c.SwitchOver()
		c.Skip(oneDay)
		files.want(t, "2025-12-31", "2026-01-01", "2026-01-02", "2026-01-03")
		if all, err := workflow.Schedules(t.Context(), c.Node(0), "reports"); err != nil || all[0].Started != 4 {
			t.Fatalf("got %+v, %v", all, err)
		}
	})
}

func TestScheduleSkipsWhileItsRunIsOpenAndOutlivesFailures(t *testing.T) {
	failsAtSignal := func(w *workflow.Run, _ int) (int, error) { return 0, cmp.Or(number.Next(w).Err(), errGivenUp) }
	other := workflow.Workflow[int, int]{Service: "flows", Name: "other"}
	overlapping := workflow.Schedule{Name: "overlapping", Cron: "* 2 * * *", Overlap: true}
	tell(t, 1, failsAtSignal, func(t *testing.T, s story) {
		must(t, matches(flow.Start(t.Context(), ringcoretest.As(s.Node(0), "ann"), dailyKey(1), 0), ringcore.ErrConflict))
		s.Skip(2*time.Hour + 150*time.Second)
		s.wantCounts("daily", 1, 2, 0, 0)
		s.wantCounts("overlapping", 3, 0, 0, 0)
		first := s.schedule("daily")
		if first.LastKey != dailyKey(1) || first.Next.Sub(first.Last) != 3*time.Minute || !strings.Contains(first.SkipReason, first.LastKey) {
			t.Fatalf("got %+v", first)
		}
		must(t, flow.Cancel(t.Context(), s.Node(0), first.LastKey))
		s.Skip(time.Minute)
		s.signal(s.schedule("daily").LastKey, 1)
		s.Skip(time.Minute)
		must(t, flow.Kill(t.Context(), s.Node(0), s.schedule("daily").LastKey))
		s.wantCounts("daily", 3, 2, 0, 0)

		taken := daily.Key(s.schedule("daily").Next)
		must(t, other.Start(t.Context(), s.Node(0), taken, 1))
		s.Skip(2 * time.Minute)
		s.wantCounts("daily", 4, 2, 0, 1)
		s.wantWarning("could not start the run " + taken)
	}, flow.On(workflow.Schedule{Name: "daily", Cron: "* 2 * * *"}, nil), flow.On(overlapping, nil), other.By(readsOne))
}

func TestScheduledRunThatFailsRaisesAWarning(t *testing.T) {
	failsAtSignal := func(w *workflow.Run, _ int) (int, error) { return 0, cmp.Or(number.Next(w).Err(), errGivenUp) }
	tell(t, 1, failsAtSignal, func(t *testing.T, s story) {
		must(t, flow.Start(t.Context(), s.Node(0), "by-hand", 0))
		s.signal("by-hand", 1)
		s.Skip(3 * time.Hour)
		must(t, flow.Cancel(t.Context(), s.Node(0), dailyKey(1)))
		s.Skip(oneDay - 30*time.Minute)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Fatalf("a cancel, or a run that has a caller, warns: %q", warnings)
		}
		s.signal(dailyKey(2), 1)
		s.wantWarning("the run " + dailyKey(2) + " of the schedule daily has failed: " + errGivenUp.Error())

		s.Skip(oneDay + time.Hour)
		s.deploy(s.Nodes(), flow.By(failsAtSignal)) // without the schedule
		s.signal(dailyKey(3), 1)
		s.wantWarning("the run " + dailyKey(3) + " of the schedule daily has failed")
	}, flow.On(daily, nil))
}

func TestScheduleMakesUpTheLatestAfterDowntime(t *testing.T) {
	thorough := workflow.Schedule{Name: "thorough", Cron: daily.Cron, Overlap: true, CatchUp: 3}
	often := workflow.Schedule{Name: "often", Cron: "* * 2-5 * *"}
	tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
		n := s.Node(0)
		s.Kill(n) // before the first due time, so no record tells of the schedules
		s.Skip(5 * oneDay)
		s.Restart(n)
		s.Skip(time.Minute)
		s.wantNotes("daily", 502)
		s.wantCounts("daily", 1, 0, 4, 0)
		s.wantCounts("thorough", 3, 0, 2, 0)
		s.wantCounts("often", 1, 0, 4*24*60-1, 0)
	}, flow.On(daily, dayAndHour), flow.On(thorough, dayAndHour), flow.On(often, dayAndHour))
}

func TestReleasesAddChangeAndRemoveASchedule(t *testing.T) {
	without := []workflow.Part{flow.By(notesItsArgument)}
	atTwo := []workflow.Part{without[0], flow.On(daily, dayAndHour)}
	atFive := []workflow.Part{without[0], flow.On(workflow.Schedule{Name: "daily", Cron: "0 5 * * *"}, dayAndHour)}
	tell(t, 3, notesItsArgument, func(t *testing.T, s story) {
		var want []int
		// rollOut lets a day pass after each node.
		rollOut := func(release []workflow.Part, runs ...int) {
			t.Helper()
			for _, n := range s.Nodes() {
				s.deploy([]*ringcore.Node{n}, release...)
				s.Skip(oneDay)
			}
			want = append(want, runs...)
			s.wantNotes("daily", want...)
		}
		rollOut(atTwo, 202, 302)
		rollOut(atFive, 402, 502, 605)
		rollOut(atTwo, 705, 805, 902)
		rollOut(without)
		rollOut(atTwo, 1402, 1502)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
	})
}

func TestOldDueTimeKeepsItsZoneUnderANewRelease(t *testing.T) {
	moved := daily
	moved.Zone = "America/New_York"
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.Skip(oneDay)
		n := s.Node(0)
		s.Stop(n)
		s.Skip(8 * time.Hour)
		s.RestartWith(n, config(flow.By(notesItsArgument), flow.On(moved, dayAndHour)))
		s.Settle()
		s.Skip(oneDay)
		s.wantNotes("daily", 102, 202, 302)
	}, flow.On(daily, dayAndHour))
}

func TestFullBacklogStopsNoSchedule(t *testing.T) {
	r := ring.New(16, 1, "0000000000000001")
	tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
		var err error
		for i := 0; err == nil; i++ {
			key := fmt.Sprint("key", i)
			if r.Locate("", []byte(key)) == r.Locate("", []byte("workflow.schedules")) {
				_, err = loadBallast.Do(t.Context(), s.Node(0), key, 1<<20)
			}
		}
		must(t, matches(err, ringcore.ErrOverload))
		s.Skip(s.schedule("daily").Next.Sub(s.Now()) - time.Second)
		time.Sleep(30 * time.Second)
		s.wantCounts("daily", 1, 0, 0, 0)
	}, flow.On(daily, dayAndHour), loadMethods())
}

func TestBadScheduleStopsTheStart(t *testing.T) {
	on := func(s workflow.Schedule) workflow.Part { return flow.On(s, nil) }
	for want, part := range map[string]workflow.Part{
		`"61 * * * *" is not valid`:      on(workflow.Schedule{Name: "a", Cron: "61 * * * *"}),
		`the Cron "" is not valid`:       on(workflow.Schedule{Name: "a"}),
		`"0 0 2 * * *" is not valid`:     on(workflow.Schedule{Name: "a", Cron: "0 0 2 * * *"}),
		"no year has such a day":         on(workflow.Schedule{Name: "a", Cron: "0 0 30 2 *"}),
		"no times of day":                on(workflow.Schedule{Name: "a", Cron: "@every 1h"}),
		"cron programs disagree":         on(workflow.Schedule{Name: "a", Cron: "0 0 */2 * MON"}),
		"list the days":                  on(workflow.Schedule{Name: "a", Cron: "0 0 1-7 * */7"}),
		"are not supported":              on(workflow.Schedule{Name: "a", Cron: "0 0 * * MON#2"}),
		"belongs in Zone":                on(workflow.Schedule{Name: "a", Cron: "TZ=UTC @daily"}),
		"unknown time zone Europe/Bonn":  on(workflow.Schedule{Name: "a", Cron: "@daily", Zone: "Europe/Bonn"}),
		"may differ between the nodes":   on(workflow.Schedule{Name: "a", Cron: "@daily", Zone: "Local"}),
		"a step is written":              on(workflow.Schedule{Name: "a", Cron: "*-5 * * * *"}),
		`"localtime" is not valid`:       on(workflow.Schedule{Name: "a", Cron: "@daily", Zone: "localtime"}),
		`belongs to service "other"`:     workflow.Workflow[int, int]{Service: "other", Name: flow.Name}.On(workflow.Schedule{Name: "a", Cron: "@daily"}, nil),
		"cannot have a step":             on(workflow.Schedule{Name: "a", Cron: "0 2 * * SAT-TUE/2"}),
		"only */ can begin a step":       on(workflow.Schedule{Name: "a", Cron: "0 9 * * MON/2"}),
		"a range begins with":            on(workflow.Schedule{Name: "a", Cron: "0 ?-5 * * *"}),
		"has an empty item":              on(workflow.Schedule{Name: "a", Cron: "0 9 , * MON"}),
		"its Name must":                  on(workflow.Schedule{Name: "a@b", Cron: "@daily"}),
		"set Overlap":                    on(workflow.Schedule{Name: "a", Cron: "@daily", CatchUp: 2}),
		"declared twice":                 on(daily),
		`"interpret", which the service`: interpret.On(workflow.Schedule{Name: "a", Cron: "@daily"}, nil),
	} {
		cfg := config(flow.By(readsOne), on(daily), part)
		cfg.Dir = testenv.TempDir(t)
		cfg.Addr = "127.0.0.1:0"
		cfg.HTTPAddr = "off"
		cfg.Logger = slog.New(slog.DiscardHandler)
		n, err := ringcore.Open(t.Context(), cfg)
		if err == nil {
			n.Close()
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestYearOfSchedulesHasEachDueTimeOnce(t *testing.T) {
	testenv.Soak(t, "schedules")
	schedules := []workflow.Schedule{ // all but the last at a time that their clocks leave out or repeat
		{Name: "berlin", Cron: "30 2 * * *", Zone: "Europe/Berlin"},
		{Name: "new-york", Cron: "30 1 * * *", Zone: "America/New_York"},
		{Name: "santiago", Cron: "0 0 * * *", Zone: "America/Santiago"},
		{Name: "lord-howe", Cron: "15 2 * * *", Zone: "Australia/Lord_Howe"},
		{Name: "kathmandu", Cron: "0 12 * * *", Zone: "Asia/Kathmandu"},
	}
	var parts []workflow.Part
	for _, s := range schedules {
		parts = append(parts, flow.On(s, time.Time.YearDay))
	}
	tell(t, 3, notesItsArgument, func(t *testing.T, s story) {
		s.Limit(3 * time.Hour)
		r := testenv.Rand(t)
		end := s.Now().Add(365 * oneDay)
		events := slices.Repeat([]func(){func() { s.RandomFaults(15 * time.Second) }}, 22)
		events = append(events, func() { s.Resize(16) }, s.SwitchOver)
		for _, event := range r.Perm(len(events)) {
			s.Skip(14 * oneDay)
			due := s.schedule(schedules[r.IntN(len(schedules))].Name).Next
			lead := time.Duration(r.Int64N(int64(10*time.Second))) >> r.IntN(8)
			s.Skip(max(due.Sub(s.Now())-lead, 0))
			events[event]()
			s.Settle()
		}
		s.Skip(end.Sub(s.Now()))
		for _, schedule := range schedules {
			s.wantCounts(schedule.Name, 365, 0, 0, 0)
			days, err := notes.Do(t.Context(), s.Node(0), schedule.Name, none{})
			must(t, err)
			if distinct := slices.Compact(slices.Sorted(slices.Values(days))); len(days) != 365 || len(distinct) != 365 {
				t.Errorf("%s has run on the days %v", schedule.Name, days)
			}
		}
	}, parts...)
}

// everyMinute starts some of the random programs.
var everyMinute = workflow.Schedule{Name: "minute", Cron: "* * * * *", Overlap: true, CatchUp: 100}

// scheduledTrials returns one for each due time of everyMinute since began. It waits for the first.
func scheduledTrials(t *testing.T, c *ringcoretest.Cluster, began time.Time, programAt func(time.Time) program) (all []*trial) {
	var status workflow.ScheduleStatus
	time.Sleep(began.Add(time.Minute).Sub(c.Now()))
	ringcoretest.Eventually(t, "each due time has its run", func() error {
		schedules, err := workflow.Schedules(t.Context(), c.Node(0), "flows")
		if err != nil {
			return err
		}
		status = schedules[0]
		if want := int(c.Now().Sub(began) / time.Minute); status.Started != want {
			return fmt.Errorf("got %+v, want %d started", status, want)
		}
		return nil
	})
	for due := status.Last; due.After(began); due = due.Add(-time.Minute) {
		all = append(all, newTrial(everyMinute.Key(due), programAt(due)))
	}
	return all
}

func TestFirstDueTimeOutlastsDowntimeAndAChange(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.Skip(90 * time.Minute)
		n := s.Node(0)
		s.Kill(n)
		s.Skip(time.Hour)
		changed := workflow.Schedule{Name: "daily", Cron: "0 1,2 * * *"}
		s.deploy([]*ringcore.Node{n}, flow.By(notesItsArgument), flow.On(changed, dayAndHour))
		s.Skip(time.Minute)
		s.wantNotes("daily", 102)
		s.wantCounts("daily", 1, 0, 0, 0)
	}, flow.On(daily, dayAndHour))
}

func TestStatusHasDueTimesInTheZoneOfTheSchedule(t *testing.T) {
	tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
		s.Skip(oneDay)
		s.wantNotes("daily", 202)
		if got := s.schedule("daily"); dayAndHour(got.Last) != 202 || dayAndHour(got.Next) != 302 {
			t.Errorf("the last is %v, and the next %v", got.Last, got.Next)
		}
	}, flow.On(workflow.Schedule{Name: "daily", Cron: daily.Cron, Zone: "Asia/Tokyo"}, dayAndHour))
}

func TestFirstRunIsMadeUpAfterAMoveToAnEarlierTime(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		n := s.Node(0)
		s.Kill(n)
		s.Skip(3 * time.Hour)
		earlier := workflow.Schedule{Name: "daily", Cron: "0 1 * * *"}
		s.deploy([]*ringcore.Node{n}, flow.By(notesItsArgument), flow.On(earlier, dayAndHour))
		s.Skip(time.Minute)
		s.wantNotes("daily", 102)
		s.wantWarning("its earlier Cron")
	}, flow.On(daily, dayAndHour))
}

func TestChangeOfAScheduleAppliesDuringAPause(t *testing.T) {
	tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
		s.Skip(oneDay)
		release := []workflow.Part{flow.By(notesItsArgument), flow.On(workflow.Schedule{Name: "daily", Cron: "0 5 2,3 * *"}, dayAndHour)}
		paused := config(release...)
		paused.Pause = []string{"flows"}
		s.RestartWith(s.Node(0), paused)
		s.Settle()
		s.Skip(4 * oneDay)
		s.deploy(s.Nodes(), release...)
		s.Skip(time.Minute)
		s.wantNotes("daily", 102, 305)
		s.wantCounts("daily", 2, 0, 1, 0)

		paused = config(flow.By(notesItsArgument), flow.On(daily, dayAndHour))
		paused.Pause = []string{"flows"}
		s.RestartWith(s.Node(0), paused)
		s.Settle()
		s.Skip(oneDay)
		s.deploy(s.Nodes(), release...) // a second change in the same pause
		s.Skip(time.Minute)
		s.wantNotes("daily", 102, 305, 602)
		if status := s.schedule("daily"); status.Cron == daily.Cron {
			t.Errorf("the last change is not in force: %+v", status)
		}
	}, flow.On(daily, dayAndHour))
}

func TestMoveToATimeThatHasPassedWarns(t *testing.T) {
	tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
		s.Skip(6 * time.Hour)
		s.deploy(s.Nodes(), dailyAt("5")...) // the day has had its run
		s.Skip(oneDay + 21*time.Hour)
		if warnings := s.Warnings(); len(warnings) > 0 {
			t.Fatalf("warnings: %q", warnings)
		}
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.wantWarning("start " + dailyKey(3) + " by hand")
		for _, hour := range []string{"5", "1", "2"} { // the same day counts once
			s.Skip(time.Minute)
			s.deploy(s.Nodes(), dailyAt(hour)...)
		}
		s.Skip(oneDay)
		s.wantNotes("daily", 102, 205, 402)
		s.wantCounts("daily", 3, 0, 1, 0)
	}, flow.On(daily, dayAndHour))
}

func TestTwoChangesThatLeaveADayWithoutARunCountOnce(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.Skip(oneDay + 3*time.Hour)
		s.deploy(s.Nodes(), dailyAt("2,14")...)
		s.Skip(7 * time.Hour)
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.wantWarning("start " + dailyKey(2) + " by hand")
		s.wantCounts("daily", 1, 0, 1, 0)
	}, dailyAt("23")[1])
}

func TestChangeOfZoneNamesEachDayThatItDrops(t *testing.T) {
	inTheWest := flow.On(workflow.Schedule{Name: "daily", Cron: "0 23 * * *", Zone: "America/Los_Angeles"}, dayAndHour)
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.Skip(2*oneDay + 4*time.Hour) // 20:00 on the 2nd in the west
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.wantWarning("start " + dailyKey(2) + " by hand")
		s.wantWarning("start " + dailyKey(3) + " by hand")
		s.wantCounts("daily", 2, 0, 2, 0)

		s.Skip(time.Minute)
		s.deploy(s.Nodes(), flow.By(notesItsArgument), inTheWest)
		s.Skip(time.Minute)
		s.deploy(s.Nodes(), dailyAt("2")...)
		s.Skip(oneDay)
		s.wantCounts("daily", 3, 0, 2, 0)
	}, inTheWest)
}

func TestDroppedDueTimeWarnsAlsoBeforeTheFirstRun(t *testing.T) {
	on := func(cron string) workflow.Part {
		return flow.On(workflow.Schedule{Name: "daily", Cron: cron}, dayAndHour)
	}
	for name, c := range map[string]struct {
		old, changed string
		at           time.Duration
		day          int
	}{
		"by three hours":     {"0 5 * * *", "0 2 * * *", 3 * time.Hour, 1},
		"by most of a day":   {"0 20 * * *", "0 2 * * *", 12 * time.Hour, 1},
		"by most of a month": {"0 2 25 * *", "0 2 5 * *", 10 * oneDay, 5},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
				s.Skip(c.at)
				s.deploy(s.Nodes(), flow.By(notesItsArgument), on(c.changed))
				s.wantWarning("start " + dailyKey(c.day) + " by hand")
			}, on(c.old))
		})
	}
}

func TestDueTimeThatIsDroppedDuringAPauseWarns(t *testing.T) {
	for name, c := range map[string]struct {
		resumeAt string
		after    time.Duration
		want     []int
	}{
		"a rollback":   {"5", 4 * time.Hour, []int{105}},
		"a long pause": {"2", oneDay, []int{105, 302}},
	} {
		t.Run(name, func(t *testing.T) {
			tell(t, 1, notesItsArgument, func(t *testing.T, s story) {
				s.Skip(oneDay + 3*time.Hour)
				s.deployPaused(dailyAt("2")...)
				s.Settle()
				s.Skip(c.after)
				s.deployPaused(dailyAt(c.resumeAt)...)
				s.Settle()
				s.Skip(time.Minute)
				s.deploy(s.Nodes(), dailyAt(c.resumeAt)...)
				s.Skip(time.Minute)
				s.wantWarning("start " + dailyKey(2) + " by hand")
				s.wantNotes("daily", c.want...)
				if status := s.schedule("daily"); status.Note != "" || status.Next.Before(s.Now()) {
					t.Errorf("got %+v", status)
				}
			}, dailyAt("5")[1])
		})
	}
}

func TestCanaryThatIsRolledBackLeavesNoDueTime(t *testing.T) {
	tell(t, 2, notesItsArgument, func(_ *testing.T, s story) {
		for _, cron := range []string{"30 * * * *", daily.Cron} {
			for _, n := range s.Nodes() {
				if n.Info().Name == "n2" {
					s.deploy([]*ringcore.Node{n}, flow.By(notesItsArgument), flow.On(workflow.Schedule{Name: "daily", Cron: cron}, dayAndHour))
				}
			}
			s.Skip(45 * time.Minute)
		}
		s.wantCounts("daily", 0, 0, 0, 0)
	}, flow.On(daily, dayAndHour))
}

func TestScheduleWarnsWhenTheClockGoesBackByDays(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		s.Skip(4 * oneDay)
		s.SkewClock(s.Node(0), -3*oneDay)
		s.Restart(s.Node(0))
		s.Settle()
		s.wantWarning("may run again")
	}, flow.On(daily, dayAndHour))
}

func TestBackupFromBeforeTheFirstDueTimeHasTheSchedule(t *testing.T) {
	tell(t, 1, notesItsArgument, func(_ *testing.T, s story) {
		backup := s.Backup()
		s.Skip(3 * time.Hour)
		s.Restore(backup)
		s.Skip(time.Minute)
		s.wantNotes("daily", 102)
	}, flow.On(daily, dayAndHour))
}
