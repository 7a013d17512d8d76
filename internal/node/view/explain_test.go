package view

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
)

// Each replica collects a tombstone when it flushes, and no comparison brings one back.
func TestVerdictOnTombstones(t *testing.T) {
	none, tombstone, value := admin.CopyView{}, admin.CopyView{Found: true, Deleted: true, Version: "2"}, admin.CopyView{Found: true, Version: "1"}
	for _, c := range []struct {
		copies []admin.CopyView
		agree  bool
		words  string
	}{
		{[]admin.CopyView{tombstone, tombstone, none}, true, "was deleted"},
		{[]admin.CopyView{tombstone, value, none}, false, "do not hold the same"},
		{[]admin.CopyView{value, value, none}, false, "do not hold the same"},
	} {
		if agree, words := verdict(c.copies); agree != c.agree || !strings.Contains(words, c.words) {
			t.Errorf("%+v: %v, %q", c.copies, agree, words)
		}
	}
}
