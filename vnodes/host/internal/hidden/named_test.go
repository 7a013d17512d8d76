package hidden

import (
	"testing"

	"github.com/ringcore/ringcore/internal/services/statebucket"
)

func TestImportsWriteTheSameNamedKey(t *testing.T) {
	if statebucket.NamedKey != NamedKey {
		t.Errorf("imports write %q, and slots read %q", statebucket.NamedKey, NamedKey)
	}
}
