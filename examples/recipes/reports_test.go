package main

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// Simulated time begins at midnight UTC on 1 January 2026.
var atNine = Times{"0 9 * * *", "UTC"}

func TestTenantsCreateChangeAndDeleteTheirSchedules(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(reports(files.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		call(t, on, setSchedule, "acme", atNine)
		call(t, on, setSchedule, "zenith", atNine)
		call(t, on, setSchedule, "zenith", Times{"0 12 * * *", "Asia/Tokyo"})
		for _, tenant := range []string{"acme", "newcomer"} {
			if _, err := setSchedule.Do(t.Context(), on, tenant, Times{}); !errors.Is(err, ringcore.ErrBadRequest) {
				t.Errorf("empty times for %s get %v", tenant, err)
			}
		}
		c.Skip(24 * time.Hour)
		call(t, on, deleteSchedule, "zenith", none{})
		c.Skip(24 * time.Hour)
		files.want(t, "acme@2026-01-01T09:00:00Z/acme", "acme@2026-01-02T09:00:00Z/acme", "zenith@2026-01-01T03:00:00Z/zenith")

		all, err := listSchedules.All(t.Context(), on, none{})
		must(t, err)
		if len(all) != 1 || all[0].Key != "acme" || all[0].Value.Times != atNine {
			t.Fatalf("the schedules are %+v", all)
		}
		_, err = report.Result(t.Context(), on, all[0].Value.LastRun)
		must(t, err)
		if warnings := c.Warnings(); len(warnings) > 0 {
			t.Errorf("the status warns: %q", warnings)
		}
	})
}

func TestEachDueTimeGetsItsReportAfterAnOutage(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(reports(files.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		call(t, c.Node(0), setSchedule, "acme", Times{"10,20 0 * * *", "UTC"})
		files.down.Store(true)
		c.Skip(25 * time.Minute)
		files.down.Store(false)
		c.Skip(10 * time.Minute)
		files.want(t, "acme@2026-01-01T00:10:00Z/acme", "acme@2026-01-01T00:20:00Z/acme")
	})
}

func TestSettingTheSameTimesKeepsAnOverdueReport(t *testing.T) {
	var files fake
	ringcoretest.Simulate(t, 1, only(reports(files.do)), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		call(t, on, setSchedule, "acme", atNine)
		setPaused(t, on, true)
		c.Skip(48 * time.Hour)
		call(t, on, setSchedule, "acme", atNine)
		setPaused(t, on, false)
		c.Skip(time.Minute)
		files.want(t, "acme@2026-01-01T09:00:00Z/acme")
	})
}

func setPaused(t *testing.T, n *ringcore.Node, paused bool) {
	t.Helper()
	_, err := n.Admin().(admin.ServiceBrake).SetPaused(t.Context(), "reports", paused)
	must(t, err)
}

func TestReportsSurviveACrashAtEachStep(t *testing.T) {
	var files fake
	crashAtEachStep(t, reports(files.do), func(t *testing.T, c *ringcoretest.Cluster, on typed.Caller) {
		files.reset()
		call(t, on, setSchedule, "acme", atNine)
		c.Skip(10 * time.Hour)
		files.want(t, "acme@2026-01-01T09:00:00Z/acme")
		tomorrow := time.Date(2026, 1, 2, 9, 0, 0, 0, time.UTC)
		if s := call(t, on, setSchedule, "acme", atNine); !s.Next.Equal(tomorrow) {
			t.Errorf("the next report is due at %v", s.Next)
		}
	})
}
