package wal

import (
	"os"
	"slices"
	"testing"
)

// Entries at the end of the log, or in a segment that was cut, are not lost in silence: at this start or at the next.
func TestLostEndIsDamage(t *testing.T) {
	for name, x := range map[string]struct {
		harm func(l *Log, last Position) error
		lost bool
	}{
		"last segment missing":   {func(l *Log, last Position) error { return os.Remove(l.segmentPath(3)) }, true},
		"last segment empty":     {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(3), 0) }, true},
		"cut before an entry":    {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(3), last.offset()) }, true},
		"cut within an entry":    {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(3), last.offset()+entryHead+1) }, true},
		"earlier segment cut":    {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(2), 1000) }, true},
		"earlier segment empty":  {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(2), 0) }, true},
		"only unused space gone": {func(l *Log, last Position) error { return os.Truncate(l.segmentPath(3), last.offset()+200) }, false},
		"nothing":                {func(*Log, Position) error { return nil }, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir, opts := t.TempDir(), testOptions()
			l, _, _ := openLog(t, dir, opts)
			written := fillTo(t, l, 3)
			must(t, l.Sync())
			opts.Receipt = string(l.Receipt())
			last := add(t, l, testStream, "after the receipt")
			written[last] = "after the receipt"
			must(t, l.Close())
			must(t, x.harm(l, last))
			for start := range 2 {
				l, replayed, damages := openLog(t, dir, opts)
				for at := range written {
					reported := slices.ContainsFunc(damages, func(d Damage) bool { return d.From <= at && at < d.To })
					if _, there := replayed[at]; !there && !reported {
						t.Fatalf("start %d: the entry at %v is gone, and the damage is %v", start, at, damages)
					}
				}
				if x.lost != (len(damages) > 0) {
					t.Errorf("start %d: the damage is %v", start, damages)
				}
				opts.Receipt = string(l.Receipt())
				must(t, l.Close())
			}
		})
	}
}
