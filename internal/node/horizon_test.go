package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestDamagedHorizonCountsAsNoneAndIsWrittenAgain(t *testing.T) {
	f := &horizonFile{path: filepath.Join(t.TempDir(), "horizon"), log: slog.New(slog.DiscardHandler)}
	horizon := time.UnixMicro(1_800_000_000_000_000)
	storeNext := func() {
		t.Helper()
		horizon = horizon.Add(time.Minute)
		if err := f.store(horizon); err != nil || !f.load().Equal(horizon) {
			t.Fatalf("stored %v, loaded %v: %v", horizon, f.load(), err)
		}
	}
	if got := f.load(); !got.IsZero() {
		t.Errorf("a missing file has the horizon %v", got)
	}
	storeNext()
	whole, err := os.ReadFile(f.path)
	if err != nil {
		t.Fatal(err)
	}
	damaged := [][]byte{nil, whole[:horizonSize-1], make([]byte, horizonSize), append(slices.Clone(whole), 0)}
	for i := range whole {
		flipped := slices.Clone(whole)
		flipped[i] ^= 1
		damaged = append(damaged, flipped)
	}
	for _, content := range damaged {
		if err := os.WriteFile(f.path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := f.load(); !got.IsZero() {
			t.Errorf("%x has the horizon %v", content, got)
		}
		storeNext()
	}
}
