package serve

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestFailpointFileStopsOnce(t *testing.T) {
	a := &failpointHook{file: filepath.Join(t.TempDir(), "actions"), passed: map[wire.Failpoint]int{}}
	if err := os.WriteFile(a.file, fmt.Appendf(nil, "%s=stop,%s=stop", wire.FSMAbort, wire.FSMAborted), 0o600); err != nil {
		t.Fatal(err)
	}
	if first, second := a.due(wire.FSMAbort), a.due(wire.FSMAborted); len(first) != 1 || len(second) != 0 {
		t.Errorf("the actions are %v, then %v", first, second)
	}
}
