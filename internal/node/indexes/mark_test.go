package indexes

import (
	"testing"

	"github.com/ringcore/ringcore/metadata"
)

func TestMarksKeepTheirReleasedBytes(t *testing.T) {
	st := &metadata.State{Members: []metadata.Member{
		{Caps: []string{"note:a:complete:7", "note:b:incomplete:5", "note:ab:incomplete:9"}},
		{Caps: []string{"note:a:incomplete:6", "note:b:complete:5", "note:a:incomplete:x"}},
		{Caps: []string{"note:a:incomplete:8"}, Status: metadata.StatusLeft},
	}}
	for subject, want := range map[string]string{"a": "a:complete:7", "b": "b:incomplete:5", "c": "c:incomplete:0"} {
		if got := latestMark(st, subject).Text(subject); got != want {
			t.Errorf("the latest mark is %q, want %q", got, want)
		}
	}
}
