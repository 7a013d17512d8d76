package backup

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// The backups in testdata were made by the releases that they are named after. Between the full and the incremental
// one, k4 was deleted, k5 changed and k7 added. A hash and two tagged keys make 30fa2c8-full one of format 2.
func TestBackupsOfReleasesOpen(t *testing.T) {
	for release, want := range map[string]string{"a404b12": "k1 k2 k3 k5 k6 k7", "30fa2c8": "h k1 k2 k3 k5 k6 k7 n {t}a {t}b"} {
		chain, err := OpenChain(filepath.Join("testdata", release+"-incr"))
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range chain {
			if err := s.Verify(func(int) error { return nil }, func() {}); err != nil || s.Whole {
				t.Errorf("%s: %v, or it counts as whole", s.Dir, err)
			}
		}
		var keys []string
		for p := range chain.Newest().Partitions {
			err := chain.Records(codec.Service, p, func() error { return nil }, func(it *wire.Item) error {
				_, key, _ := codec.SplitRecordKey(it.Key)
				if keys = append(keys, string(key)); string(key) == "k5" && !strings.HasSuffix(string(it.Value), "new") {
					t.Errorf("%s: k5 is %q", release, it.Value)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if slices.Sort(keys); strings.Join(keys, " ") != want {
			t.Errorf("%s has %q, want %s", release, keys, want)
		}
	}
}
