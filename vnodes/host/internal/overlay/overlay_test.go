package overlay

import (
	"fmt"
	"hash/maphash"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// The scans of a view share its sorted writes, in whatever order they come.
func TestLogViewAscendsRepeatedly(t *testing.T) {
	var view View
	for i, keys := range []string{"db", "fb"} {
		var writes []storage.Write
		for _, key := range []byte(keys) {
			writes = append(writes, storage.Write{Key: []byte{key}, Record: vnodes.Record{Value: fmt.Append(nil, i)}})
		}
		if _, err := view.Overlay.Add(uint64(i+1), storage.AppendWrites(nil, writes)); err != nil {
			t.Fatal(err)
		}
	}
	none := func([]byte, func([]byte, vnodes.Record) bool) error { return nil }
	for _, x := range []struct{ from, want string }{{"c", "d0f1"}, {"f", "f1"}, {"g", ""}, {"d", "d0f1"}, {"b", "b1d0f1"}, {"", "b1d0f1"}} {
		got := ""
		err := view.Ascend(none, []byte(x.from), func(key []byte, r vnodes.Record) bool {
			got += string(key) + string(r.Value)
			return true
		})
		if err != nil || got != x.want {
			t.Errorf("from %q: %q, %v; want %q", x.from, got, err, x.want)
		}
	}
}

// A view finds the newest write of a key, both before and after it has indexed a long overlay.
func TestLogViewFinds(t *testing.T) {
	const keys = 500
	var view View
	for i := range 2 * keys {
		key := fmt.Append(nil, i%keys)
		encoded := storage.AppendWrite(nil, key, &vnodes.Record{Value: fmt.Append(nil, i)})
		view.Overlay = append(view.Overlay, LoggedWrite{encoded, uint64(i), maphash.Bytes(seed, key)})
	}
	for i := range keys {
		if r, _ := view.Find(fmt.Append(nil, i)); string(r.Value) != fmt.Sprint(keys+i) {
			t.Fatalf("key %d has %q", i, r.Value)
		}
		if r, ok := view.Find(fmt.Append(nil, keys+i)); ok {
			t.Fatalf("key %d was not written, and has %q", keys+i, r.Value)
		}
	}
	if view.newestOf == nil {
		t.Error("the overlay was not indexed")
	}
}
