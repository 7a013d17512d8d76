package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/metadata"
)

// What Config says about capabilities is checked before anything is opened.
func TestCapabilitiesOfConfig(t *testing.T) {
	likes := metadata.Capability{Name: "likes.format", Newest: 2}
	for _, tc := range []struct {
		cfg  Config
		want string
	}{
		{Config{Capabilities: []metadata.Capability{{Name: "Likes", Newest: 1}}}, "a name is"},
		{Config{Capabilities: []metadata.Capability{{Name: "likes"}}}, "at least 1"},
		{Config{Capabilities: []metadata.Capability{{Name: "likes", Oldest: 3, Newest: 2}}}, "no less than the oldest"},
		{Config{Capabilities: []metadata.Capability{likes, likes}}, "twice"},
		{Config{Capabilities: []metadata.Capability{{Name: "metadata", Newest: 1}}}, "twice"},
		{Config{Capabilities: []metadata.Capability{likes}, Hold: map[string]int{"likes.format": 3}}, "can do 0 to 2"},
		{Config{Hold: map[string]int{"likes.format": 1}}, "knows no such capability: check the name, or remove the hold"},
	} {
		tc.cfg.Dir = filepath.Join(t.TempDir(), "d")
		_, err := Open(t.Context(), tc.cfg)
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v, want %q", tc.cfg.Capabilities, err, tc.want)
		}
		if _, err := os.Stat(tc.cfg.Dir); err == nil {
			t.Error("the directory was made")
		}
	}
}
