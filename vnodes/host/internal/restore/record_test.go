package restore

import (
	"testing"

	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/timers"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRestoredTimerKeepsItsNameUnique(t *testing.T) {
	h := hiddentest.New()
	store, o := calls.Store{Tx: h.Tx(), Partitions: 8}, hidden.Owner{Key: []byte("k")}
	old := calls.Call{Lane: hidden.Parked, Time: 5, ID: 5, Owner: o, Kind: calls.Timer, Name: "t"}
	must(t, Record(store, h, old.RecordKey(), old.Value()))
	must(t, timers.Set(store, o, "t", h.Clock, nil))
	must(t, Record(store, h, old.RecordKey(), old.Value()))
	if s := store.Counts(); s.Timers != 1 || s.Parked != 0 {
		t.Errorf("%+v", s)
	}
}
