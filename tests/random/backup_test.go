package random

import (
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

type backup struct {
	dir          string
	partitions   int
	began, ended workload.Mark
	ballast      []int // its versions
}

// backUp makes a full backup, and later incremental ones until the ring is resized.
func (r *run) backUp() {
	b := backup{dir: filepath.Join(testenv.MemoryDir(r.t), "backup"), ballast: slices.Clone(r.ballast.versions)}
	r.underFaults("backup", func(at *node.Node) error {
		parts, base := at.Parts(), ""
		if parts == nil {
			return errNoNode
		}
		if b.partitions = parts.Meta.Ring().Q(); len(r.backups) > 0 && r.backups[len(r.backups)-1].partitions == b.partitions {
			base = r.backups[len(r.backups)-1].dir
		}
		b.began = r.load.Mark()
		defer func() { b.ended = r.load.Mark() }()
		return r.c.TryBackup(at, b.dir, base)
	})
	r.backups = append(r.backups, b)
}

// backUpTwice lets the nodes answer the second backup from the writes that they have remembered since the first.
func (r *run) backUpTwice() {
	r.backUp()
	r.converge()
	r.shiftBallast()
	r.backUp()
}

// wantRestored restores the last backup into a new cluster. The load has stopped.
func (r *run) wantRestored() {
	if len(r.backups) > 0 {
		emptyClusters.Add(1)
		b, n := r.backups[len(r.backups)-1], r.c.Join(testcluster.Alone)
		r.c.Must(r.c.TryRestore(n, b.dir))
		emptyClusters.Add(-1)
		r.load.CheckRestored(b.began, b.ended, n)
		r.wantBallast(n, b.ballast)
	}
}
