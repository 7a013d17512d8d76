package cluster

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
)

func TestCheckComparesTheClustersTimeWithItsOwn(t *testing.T) {
	now := time.Now()
	for off, want := range map[time.Duration]string{time.Second: "ok", time.Hour: "warning", -time.Hour: "warning"} {
		s := admin.StatusView{Healthy: true, Clock: &admin.ClockView{Time: now.Add(off)}}
		compareClock(&s, now)
		if h := withClockDoubts(healthOf(&s), &s); h.State != want || len(h.Reasons) != len(s.Warnings) {
			t.Errorf("off by %v: %+v, warnings %q", off, h, s.Warnings)
		}
	}
}
