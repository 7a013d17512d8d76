package backup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestHugeListsAreRefusedUndecoded(t *testing.T) {
	many := strings.Repeat("{},", 200_000) + "{}"
	var lines strings.Builder
	for i := range 100_000 {
		fmt.Fprintf(&lines, "  %06d\n", i)
	}
	for name, files := range map[string]struct{ manifest, moreSums string }{
		"services":  {manifest: `{"id":"\"[","services":[` + many + `]}`},
		"parts":     {manifest: `{"services":[{"parts":[` + many + `]}]}`},
		"checksums": {manifest: `{}`, moreSums: lines.String()},
	} {
		dir := t.TempDir()
		sums := fmt.Sprintf("%s%x  %s\n", files.moreSums, sha256.Sum256([]byte(files.manifest)), manifestName)
		err := errors.Join(os.WriteFile(filepath.Join(dir, manifestName), []byte(files.manifest), 0o600), os.WriteFile(filepath.Join(dir, sumsName), []byte(sums), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err = Open(dir)
		runtime.ReadMemStats(&after)
		size := uint64(len(files.manifest) + len(sums))
		if used := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrDamaged) || used > 10*size {
			t.Errorf("%s: %v, after allocating %d bytes for files of %d", name, err, used, size)
		}
	}
}
