//go:build unix

package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// linkable has a path of each kind in a Disk's directory.
var linkable = []string{".", "kv", testName, logDir, logDir + "/0000000000000001.segment"}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// killedAndLinked returns the directory of a killed Disk in which name is a link. Key a is "old" in the store's file,
// and "new" in the log.
func killedAndLinked(t *testing.T, name string) (dir, target string) {
	t.Helper()
	st, _ := createDiskStore(t)
	put(t, st, "a", "old", 1)
	must(t, st.flush())
	put(t, st, "a", "new", 2)
	dir = killedCopy(t, st.disk.dir)
	return dir, testenv.MoveAndLink(t, filepath.Join(dir, name), testenv.TempDir(t))
}

func wantGone(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is still there: %v", path, err)
	}
}

func TestRecoveryFollowsLinks(t *testing.T) {
	for _, name := range linkable {
		t.Run(name, func(t *testing.T) {
			dir, _ := killedAndLinked(t, name)
			holds(t, openStore(t, openDisk(t, dir, Options{})), "a", "new")
		})
	}
}

func TestBrokenLinkStopsRecovery(t *testing.T) {
	for _, name := range linkable {
		t.Run(name, func(t *testing.T) {
			dir, target := killedAndLinked(t, name)
			must(t, os.Rename(target, target+"-away"))
			d, err := recoverDisk(dir, Options{Logger: discardLogger()})
			if err == nil {
				must(t, d.Close())
			}
			if err == nil || !strings.Contains(err.Error(), target) {
				t.Errorf("the error does not name the link's target: %v", err)
			}
			must(t, os.Rename(target+"-away", target))
			holds(t, openStore(t, openDisk(t, dir, Options{})), "a", "new")
		})
	}
}

// Taken for two copies of one store, both would be quarantined.
func TestSecondLinkToAStoreStopsRecovery(t *testing.T) {
	dir, target := killedAndLinked(t, "kv")
	must(t, os.Symlink(target, filepath.Join(dir, "alias")))
	if d, err := recoverDisk(dir, Options{Logger: discardLogger()}); err == nil {
		t.Error("it has opened", d.Close())
	}
}

func TestStoreThatRecoveryDidNotListIsRefused(t *testing.T) {
	dir, target := killedAndLinked(t, "kv")
	must(t, os.Remove(filepath.Join(dir, "kv")))
	d := openDisk(t, dir, Options{})
	must(t, os.Rename(target, filepath.Join(dir, "kv")))
	if _, ok := d.IdleTree(testName); ok {
		t.Error("its hash tree is used")
	}
	if _, err := d.Open(testID, testName); !errors.Is(err, ErrCorrupt) {
		t.Errorf("it lacks the log's records, and Open returns %v", err)
	}
}

func TestLinkedFileIsRewrittenAndDeletedAtItsTarget(t *testing.T) {
	for name, remove := range map[string]func(*Disk, Store) error{
		"drop":    func(_ *Disk, st Store) error { return st.Drop() },
		"replace": func(d *Disk, st Store) error { return Replace(st, createNamed(t, d, "kv/new.staging")) },
		"quarantine": func(d *Disk, _ Store) error {
			_, err := d.Quarantine(testName)
			return errors.Join(err, d.RemoveQuarantined(testName))
		},
	} {
		dir, target := killedAndLinked(t, testName)
		must(t, os.WriteFile(target+tempSuffix, nil, 0o600))
		d := openDisk(t, dir, Options{})
		wantGone(t, target+tempSuffix)
		st := openStore(t, d)
		put(t, st, "b", "v", 3)
		must(t, d.Flush())
		if state, err := peekState(target); err != nil || state.digest.Records != 2 {
			t.Errorf("%s: the target has %d records: %v", name, state.digest.Records, err)
		}
		must(t, remove(d, st))
		wantGone(t, target)
	}
}

// twoVolumes is a file system with a full volume at one path.
type twoVolumes struct {
	vfs.OS
	full string
}

func (v twoVolumes) Space(dir string) (free, total int64, err error) {
	dir, err = filepath.EvalSymlinks(dir)
	if strings.HasPrefix(dir, v.full) {
		return 1 << 20, 100 << 30, err
	}
	return 50 << 30, 100 << 30, err
}

func TestSpaceOfLinkedVolumesCounts(t *testing.T) {
	for _, name := range linkable {
		dir, target := killedAndLinked(t, name)
		volume, err := filepath.EvalSymlinks(filepath.Dir(target))
		must(t, err)
		if d := openDisk(t, dir, Options{FS: twoVolumes{full: volume}}); !d.Full() {
			t.Errorf("%s is on a full volume: %+v", name, d.Space())
		}
	}
}
