package slot

import (
	"fmt"
	"hash/maphash"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A view finds the newest write of a key, both before and after it has indexed a long overlay.
func TestLogViewFinds(t *testing.T) {
	const keys = 500
	var view View
	for i := range 2 * keys {
		key := fmt.Append(nil, i%keys)
		encoded := storage.AppendWrite(nil, key, &vnodes.Record{Value: fmt.Append(nil, i)})
		view.Overlay = append(view.Overlay, LoggedWrite{encoded, uint64(i), maphash.Bytes(overlaySeed, key)})
	}
	for i := range keys {
		if r, _ := view.find(fmt.Append(nil, i)); string(r.Value) != fmt.Sprint(keys+i) {
			t.Fatalf("key %d has %q", i, r.Value)
		}
		if r, ok := view.find(fmt.Append(nil, keys+i)); ok {
			t.Fatalf("key %d was not written, and has %q", keys+i, r.Value)
		}
	}
	if view.newestOf == nil {
		t.Error("the overlay was not indexed")
	}
}
