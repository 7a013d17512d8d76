package metadata

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/internal/boltfile"
)

// A raft log written on a machine with another page size is read and appended to.
func TestRaftLogOfOtherPageSizes(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.grow(16, 1)
		n, path := nodes[0], nodes[0].store.home.files.Load().Path()
		for _, size := range []int{64 << 10, 16 << 10, 4 << 10} {
			last := n.store.raft().LastIndex()
			n.kill()
			from, err := bbolt.Open(path, 0o600, nil)
			if err != nil {
				t.Fatal(err)
			}
			to, err := bbolt.Open(path+".tmp", 0o600, &bbolt.Options{PageSize: size, NoSync: true})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(bbolt.Compact(to, from, 0), to.Close(), from.Close(), os.Rename(path+".tmp", path)); err != nil {
				t.Fatal(err)
			}
			n = c.start("n1", nil)
			c.eventually("the new leader appends to the old log", func() bool { return n.store.raft().CommitIndex() > last })
		}
	})
}

func TestNewRaftLogIsWhatBboltWouldCreate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log.bolt")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: 4 << 10})
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(path)
	if err := errors.Join(err, db.Close()); err != nil || !bytes.Equal(boltfile.Empty(), want) {
		t.Errorf("the files differ: %v", err)
	}
}

func TestLinkedSnapshotIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, c *cluster) {
		s := c.grow(16, 1)[0].store
		dir := s.home.folder.Dir
		c.eventually("a snapshot is taken", func() bool { return s.raft().Snapshot().Error() == nil })
		if err := s.cfg.CheckLog(s.State()); err != nil {
			t.Fatal(err)
		}
		snapshots, _ := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
		testenv.MoveAndLink(t, snapshots[0], testenv.MemoryDir(t))
		if _, err := openRaft(t.Context(), s.home.cfg, s.home.waits, s.State(), false, s.home.log); !errors.Is(err, system.ErrBadLink) {
			t.Error(err)
		}
	})
}
