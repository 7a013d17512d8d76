package backup

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// rewrite stores the manifest of s with checksums that match it.
func rewrite(t *testing.T, s *Set) {
	t.Helper()
	b, err := json.Marshal(&s.Manifest)
	err = errors.Join(err, os.WriteFile(filepath.Join(s.Dir, manifestName), b, 0o600))
	all := sums{}
	for _, name := range s.files() {
		content, _ := os.ReadFile(filepath.Join(s.Dir, name)) // it may name files that do not exist
		all[name] = fmt.Sprintf("%x", sha256.Sum256(content))
	}
	if err := errors.Join(err, os.WriteFile(filepath.Join(s.Dir, sumsName), all.encode(), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestWrongManifestsAreRefused(t *testing.T) {
	testenv.Long(t)
	for _, c := range []struct {
		name, says string
		change     func(full, next *Set)
	}{
		{"based on itself", "builds on itself", func(_, s *Set) { s.Base = &Base{ID: s.ID, Dir: "."} }},
		{"cycle of two", "builds on itself", func(f, s *Set) { f.Base = &Base{ID: s.ID, Dir: "../next"} }},
		{"negative ring", "power of two", func(_, s *Set) { s.Partitions = -1 }},
		{"huge ring", "power of two", func(_, s *Set) { s.Partitions = 1 << 30 }},
		{"ring differs from the base", "ring size", func(_, s *Set) { s.Partitions = 8 }},
		{"ring smaller than its trees", "more than 8", func(f, s *Set) { f.Partitions, s.Partitions = 8, 8 }},
		{"partition outside the ring", "partition 16", func(f, _ *Set) { f.Services[0].Parts[0].Partition = 16 }},
		{"partition left out", "partition 1", func(f, _ *Set) { f.Services[0].Parts = nil }},
		{"path as service", "a name is", func(_, s *Set) { s.Services[0].Name = "../full/kv" }},
		{"base left out", "no base", func(_, s *Set) { s.Base = nil }},
		{"control codes", `\x1b`, func(_, s *Set) { s.ID = "\x1b[2J" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir, w := t.TempDir(), append(newWorld(), newWorld()...)
			w.put(1, "a", "1", 1)
			full := w.backup(t, filepath.Join(dir, "full"), nil)
			next := w.backup(t, filepath.Join(dir, "next"), Chain{full})
			c.change(full, next)
			rewrite(t, full)
			rewrite(t, next)
			chain, err := OpenChain(next.Dir)
			for _, s := range chain {
				err = errors.Join(err, s.Verify(func(int) error { return nil }, func() {}))
			}
			if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v, want it damaged with %q", err, c.says)
			}
		})
	}
}

func TestCreateChecksWhatTheNodeSays(t *testing.T) {
	for _, m := range []Manifest{
		{ClusterID: "c", Partitions: 8, Services: []Service{{Name: "../../out"}}},
		{ClusterID: "c", Partitions: 8, Services: []Service{{Name: "kv"}, {Name: "kv"}}},
		{ClusterID: "c", Partitions: -1, Services: []Service{{Name: "kv"}}},
	} {
		dir := t.TempDir()
		_, err := Create(filepath.Join(dir, "backups", "one"), m, nil)
		if written, _ := os.ReadDir(dir); err == nil || len(written) > 0 {
			t.Errorf("%d partitions of %v: error %v, and %v was written", m.Partitions, m.Services, err, written)
		}
	}
}
