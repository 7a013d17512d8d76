package record

import (
	"errors"
	"reflect"
	"strconv"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// fill gives each exported field within v a value of its own, so that a new field is tested too.
func fill(v reflect.Value, count *int) {
	*count++
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				fill(value, count)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), count)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), count)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("name"), reflect.Zero(v.Type().Elem()))
	case reflect.String:
		v.SetString(strconv.Itoa(*count))
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(*count).Convert(v.Type()))
	}
}

func filled[T any]() (v T) {
	fill(reflect.ValueOf(&v).Elem(), new(int))
	return v
}

func TestPackedRunKeepsEveryField(t *testing.T) {
	h := filled[Header]()
	h.Course.Of = h.ID
	h.Course.Format = Format2
	h.Gathering = Gathering{Open: 1, Pause: 2, Postponed: true}
	st := stored{packed: true, extras: LongValues, journal: [][]byte{{1}, {2}}, origin: filled[Origin](), originKnown: true}
	b, err := packRun(&h, &st)
	var got Store
	err = errors.Join(err, unpackRun(b, &got.header, &got.stored))
	if want := (Store{header: h, stored: st}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
	for n := range b {
		if unpackRun(b[:n], new(Header), new(stored)) == nil {
			t.Errorf("the first %d bytes pass for a run", n)
		}
	}
}

func TestPackedSummaryKeepsEveryField(t *testing.T) {
	want := Summary{Workflow: "w", Caller: "c", Ending: filled[Ending]()}
	b, err := packSummary(&want)
	var got Summary
	err = errors.Join(err, unpackSummary(b, &got))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
}

func TestPackedRunKeepsFieldsOfALaterRelease(t *testing.T) {
	run := Store{stored: stored{unknown: []byte(`{"later":7}`)}}
	for range 2 {
		b, err := packRun(&run.header, &run.stored)
		run = Store{}
		if err := errors.Join(err, unpackRun(b, &run.header, &run.stored)); err != nil {
			t.Fatal(err)
		}
	}
	if kept, _, _ := typed.Decode[struct{ Later int }](nil, run.stored.unknown); kept.Later != 7 {
		t.Errorf("the other fields are %s", run.stored.unknown)
	}
}

const (
	packedRun     = "v2:\x00\x02i\x02w\x08held\x02s\x02\x04\x06\x08\x00\x00\x00\x08\x02\x0a\x02\x02j" + "\x02w\x021\x00\x02c\x02f\x02p\x00\x00"
	packedSummary = "v2:\x02w\x02c\x027\x00\x02\x00"
)

func TestPackedFormsStay(t *testing.T) {
	h := Header{ID: "i", Workflow: "w", State: Held, Started: 1, Ended: 2, Latest: 3, Waiting: []int{5}, Course: Course{Seed: "s", Logged: 4}}
	o := Origin{Workflow: "w", Args: []byte("1"), Caller: "c", Seed: "f", Parent: "p"}
	run, _ := packRun(&h, &stored{extras: LongValues, journal: [][]byte{[]byte("j")}, origin: o})
	ended, _ := packSummary(&Summary{Workflow: "w", Caller: "c", Ending: EndingOf([]byte("7"), nil)})
	for want, got := range map[string][]byte{packedRun: run, packedSummary: ended} {
		if string(got) != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		if _, _, err := typed.Decode[Header](nil, got); !errors.Is(err, ringcore.ErrNotSupported) {
			t.Errorf("a release that expects JSON gets %v", err)
		}
	}
}

func FuzzPacked(f *testing.F) {
	f.Add([]byte(packedRun))
	f.Add([]byte(packedSummary))
	f.Fuzz(func(t *testing.T, b []byte) {
		unpackSummary(b, new(Summary))
		var first, second Store
		if unpackRun(b, &first.header, &first.stored) != nil {
			return
		}
		again, err := packRun(&first.header, &first.stored)
		if err == nil && unpackRun(again, &second.header, &second.stored) != nil {
			t.Errorf("%q is written again as %q, which does not parse", b, again)
		}
	})
}
