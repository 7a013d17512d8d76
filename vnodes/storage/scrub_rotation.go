package storage

import (
	"io/fs"
	"os"
)

// Verifying a small file costs far more than its bytes, and a node may have thousands. So the small files that are
// unchanged since their last verification are verified in rotation, some in each pass. Any other file is verified in
// every pass.
const (
	smallFile         = 256 << 10
	smallFilesPerPass = 128 // about how many of those files a pass verifies
	mostPasses        = 16  // the most passes between two verifications of a file
)

// scrubRotation chooses the files of the background passes.
type scrubRotation struct {
	pass   int
	intact map[string]fs.FileInfo // the small files that can wait for the rotation while they are unchanged
}

// pick returns the names to verify in the next pass. The caller reports those that it does not find intact to retry.
func (t *scrubRotation) pick(d *Disk, names []string) (due []string) {
	before := t.intact
	t.intact = make(map[string]fs.FileInfo, len(before))
	t.pass++
	passes := min(1+len(before)/smallFilesPerPass, mostPasses)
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
func (t *scrubRotation) retry(names ...string) {
	for _, name := range names {
		delete(t.intact, name)
	}
}

func unchanged(before, now fs.FileInfo) bool {
	return before != nil && os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}
