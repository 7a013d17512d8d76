package resize

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

type plain struct{}

func (plain) Command(*vnodes.Tx, []byte) ([]byte, error) { return nil, nil }

// placer keeps records under "KEY/FIELD" in the bucket b.
type placer struct{ plain }

func (placer) Place(record []byte) (bucket string, key []byte) {
	return "b", record[:strings.Index(string(record), "/")]
}

// splitter goes by the value, and also is a Placer that must not be asked.
type splitter struct{ placer }

func (splitter) Split(key []byte, r vnodes.Record) (bucket string, addressed []byte, to vnodes.Share) {
	return "v", r.Value, map[string]vnodes.Share{"all": vnodes.ToAll, "none": vnodes.ToNone}[string(key)]
}

var small = ring.New(8, 1, "a")

func ruleOf(t *testing.T, v vnodes.Vnode, p ring.Partition) *Rule {
	t.Helper()
	svc, err := service.New(vnodes.Service{Name: "s", New: func(ring.Partition) vnodes.Vnode { return v }}, 0, small.Q())
	if err != nil {
		t.Fatal(err)
	}
	return &Rule{svc, small, p, 64}
}

func TestRecordsFollowTheirKeys(t *testing.T) {
	for i := range 200 {
		key := strconv.Itoa(i)
		for _, x := range []struct {
			v              vnodes.Vnode
			bucket, record string
		}{{plain{}, "", key}, {placer{}, "b", key + "/field"}, {splitter{}, "v", "entry"}} {
			p := small.Locate(x.bucket, []byte(key))
			child, placed, err := ruleOf(t, x.v, p).Place([]byte(x.record), vnodes.Record{Value: []byte(key)})
			if want := ring.Locate(small.Position(x.bucket, []byte(key)), 64); err != nil || p.Children(8, 64)[child] != want || string(placed) != x.record {
				t.Fatalf("%T puts %s into child %d of %d as %q, %v; want partition %d", x.v, x.record, child, p, placed, err, want)
			}
		}
	}
}

func TestRecordsOfAWholePartition(t *testing.T) {
	for key, want := range map[string]int{"all": All, "none": None, hidden.StateKey: None} {
		if child, _, err := ruleOf(t, splitter{}, 0).Place([]byte(key), vnodes.Record{}); child != want || err != nil {
			t.Errorf("%q goes to %d, %v; want %d", key, child, err, want)
		}
	}
}

func TestRecordsWithoutAPlace(t *testing.T) {
	rule := ruleOf(t, plain{}, (small.Locate("", []byte("total"))+1)%8)
	if _, _, err := rule.Place([]byte("total"), vnodes.Record{}); err == nil || !strings.Contains(err.Error(), `record "total"`) {
		t.Errorf("a stray record: %v", err)
	}
	if child, _, err := rule.Place([]byte("total"), vnodes.Record{Flags: vnodes.FlagTombstone}); child != None || err != nil {
		t.Errorf("its tombstone goes to %d, %v", child, err)
	}
	if _, _, err := ruleOf(t, placer{}, 0).Place([]byte("no slash"), vnodes.Record{}); !errors.Is(err, service.ErrPanicked) {
		t.Errorf("a Placer that panics: %v", err)
	}
}
