package storage

import (
	"io/fs"
	"os"
)

// Verifying a small file costs far more than its bytes, and a node may have thousands. So those that are as they were
// when they were last verified take turns. Any other file is verified in every pass.
const (
	smallFile      = 256 << 10
	smallFileTurns = 128 // files in a pass
	mostPasses     = 16  // from one turn of a file to its next
)

// scrubTurns chooses the files of the background passes.
type scrubTurns struct {
	pass   int
	intact map[string]fs.FileInfo // the small files that need no more than their turn
}

// pick returns the names to verify in the next pass. The caller reports those that it does not find intact to retry.
func (t *scrubTurns) pick(d *Disk, names []string) (due []string) {
	before := t.intact
	t.intact = make(map[string]fs.FileInfo, len(before))
	t.pass++
	passes := min(1+len(before)/smallFileTurns, mostPasses)
	for i, name := range names {
		info, err := os.Stat(d.path(name))
		small := err == nil && info.Size() <= smallFile
		if small {
			t.intact[name] = info
		}
		if !small || !unchanged(before[name], info) || (i+t.pass)%passes == 0 {
			due = append(due, name)
		}
	}
	return due
}

// retry has files verified in the next pass.
func (t *scrubTurns) retry(names ...string) {
	for _, name := range names {
		delete(t.intact, name)
	}
}

func unchanged(before, now fs.FileInfo) bool {
	return before != nil && os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}
