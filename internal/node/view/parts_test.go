package view

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/metadata/ring"
)

func TestArchiverFailureEndsWithSilenceOrSuccess(t *testing.T) {
	minute := func(n int64) time.Time { return time.Unix(60*n, 0) }
	var f archiverFailure
	f.note("no bucket", minute(0), minute(1))
	f.note("no rights", minute(0), minute(3))
	if got := f.current(minute(0), minute(4)); got == nil || got.Error != "no rights" || got.Seconds != 120 {
		t.Errorf("after two failures: %+v", got)
	}
	if got := f.current(minute(0), minute(4).Add(failureKept)); got != nil {
		t.Errorf("after a silence: %+v", got)
	}
	if got := f.current(minute(4), minute(4)); got != nil {
		t.Errorf("after a success: %+v", got)
	}
}

func TestOneCallerMeasuresAChange(t *testing.T) {
	var tracker changeTracker
	for _, x := range []struct {
		roster     ring.Epoch
		second     int64
		due, first bool
	}{{1, 0, true, true}, {1, 10, false, false}, {1, 11, true, false}, {2, 12, true, true}, {1, 13, false, false}} {
		if m := tracker.nextMeasurement(x.roster, nil, time.Unix(x.second, 0)); m.due != x.due || m.first != x.first {
			t.Errorf("%+v: got %+v", x, m)
		}
	}
}

func TestUnreadableSchedulesHideNoOthers(t *testing.T) {
	w := scheduleWatcher{query: func(_ context.Context, service string, _ wire.Call) ([]byte, error) {
		if service == "away" {
			return nil, errors.New("no majority")
		}
		return json.Marshal([]schedulewatch.Finding{{Name: "nightly", Warning: "it is late"}, {Name: "hourly"}})
	}}
	nodes := map[ring.NodeID]nodeStatus{
		"1": {Schedules: declaredSchedules{"away": {"weekly": {}}}},
		"2": {Schedules: declaredSchedules{"bills": {"nightly": {}, "hourly": {}}}},
	}
	got := make(map[string]string)
	for _, f := range w.warnings(t.Context(), nodes) {
		got[f.Subject] += f.Text
	}
	want := map[string]string{
		"away":  "service away: its schedules could not be checked: no majority",
		"bills": "service bills: it is late (schedule_failed)",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
