package contain

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// The files about calls that end the process only save some deaths. Whatever has happened to them, a node goes on noting
// its calls.
func TestRememberAfterDamage(t *testing.T) {
	r := testenv.Rand(t)
	for _, name := range []string{"running", "deaths.json", "crash-1.txt"} {
		for harm, change := range map[string]func([]byte) []byte{
			"empty":        func([]byte) []byte { return nil },
			"cut short":    func(b []byte) []byte { return b[:len(b)/2] },
			"flipped bit":  func(b []byte) []byte { b[r.IntN(min(len(b), 300))] ^= 1 << r.IntN(8); return b },
			"other things": func(b []byte) []byte { return append(b[:1], bytes.Repeat([]byte{1}, len(b))...) },
		} {
			dir := testenv.MemoryDir(t)
			first := newPool(t)
			err := first.Remember(dir, false)
			path := filepath.Join(dir, name)
			content, missing := os.ReadFile(path)
			if missing != nil {
				content = []byte(`[{"call":1,"at":"2026-01-01T00:00:00Z"}]`)
			}
			if err != nil || first.Close() != nil || os.WriteFile(path, change(content), 0o600) != nil {
				t.Fatal(err)
			}
			second := newPool(t)
			if err := second.Remember(dir, false); err != nil {
				t.Errorf("%s, %s: %v", name, harm, err)
			}
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
			if result := run(second, Call{Kind: Command, Service: "s"}, func(*Runner) {}); result.Err != nil {
				t.Errorf("%s, %s: %v", name, harm, result.Err)
			}
		}
	}
}
