package repair

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A page of heads is answered in time however long the values are.
func TestPageOfLongValuesEnds(t *testing.T) {
	testenv.Long(t)
	st, err := storage.MemoryStorage().Create(storage.Identity{}, "kv/p0000.bolt")
	if err != nil {
		t.Fatal(err)
	}
	value := strings.Repeat("v", scanBytes/4)
	for i := range 5 {
		st.Append([]storage.Write{{Key: fmt.Append(nil, i), Record: vnodes.Record{Value: []byte(value)}}}, func(error) {})
	}
	if err := st.Sync(); err != nil {
		t.Fatal(err)
	}
	b, err := pageOfHeads(st.Ascend, new(storage.Leaves), nil)
	if page, bad := parseHeads(b); err != nil || bad != nil || string(page.next) != "3" {
		t.Errorf("the page ends at %q; %v, %v", page.next, err, bad)
	}
}
