package alarm

import (
	"path/filepath"
	"testing"
	"time"
)

func TestAgreementCountsFromAPromotionAndOutlastsARemoval(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	primary := true
	a := &alarm{Declaration: Declaration{Name: "a", Version: "1", VersionCapability: "c"}, node: Node{
		Now:        func() time.Time { return now },
		Primary:    func(string) bool { return primary },
		Capability: func(string) int { return 1 },
	}}
	file := historyFile{path: filepath.Join(t.TempDir(), "alarms.json")}
	file.recall(Set{a}, now)
	for _, primary = range []bool{true, false, true} {
		now = now.Add(time.Hour)
		file.argsOf(a)
	}
	promoted := now
	for _, release := range []Set{{a}, nil, {a}} {
		now = now.Add(time.Hour)
		file.recall(release, now)
	}
	if got := file.argsOf(a).Agreed; !got.Equal(promoted) {
		t.Errorf("agreed at %v, want %v", got, promoted)
	}
}
