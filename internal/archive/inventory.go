package archive

import (
	"context"
	"fmt"
	"io/fs"
	"path"
)

// inventory is what the listings of an archive show.
type inventory struct {
	first, last uint64 // of the log; 0 if it is empty
	holes       []hole // in order
	bases       map[string]baseFiles
	files       int
}

// hole is a row of segments that are missing, or empty files.
type hole struct{ first, last uint64 }

// baseFiles sums up the files of a base.
type baseFiles struct {
	count int
	inRow int // the parts up to this one are all there
	size  int64
}

// inventory lists the archive. Retention may run meanwhile: it deletes the oldest segments first, so what it has
// taken lies before the beginning of the log, which is looked up last.
func (a *Archive) inventory(ctx context.Context) (*inventory, error) {
	last, err := a.lastFrom(ctx, 0)
	if err != nil {
		return nil, err
	}
	inv := &inventory{last: last}
	next := uint64(1)
	for file, err := range a.log().List(ctx, "") {
		if err != nil {
			return nil, err
		}
		n := segmentNumber(file.Name)
		if n > last {
			break
		}
		if n == 0 || file.Size == 0 {
			continue
		}
		if n > next {
			inv.holes = append(inv.holes, hole{next, n - 1})
		}
		next = n + 1
		inv.files++
	}
	if next <= last {
		inv.holes = append(inv.holes, hole{next, last})
	}
	inv.bases, err = a.listBases(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, files := range inv.bases {
		inv.files += files.count
	}
	inv.first, err = a.firstFrom(ctx, 1)
	return inv, err
}

// firstMissing returns the first segment from low up to high that is missing; 0 if none is.
func (inv *inventory) firstMissing(low, high uint64) uint64 {
	for _, h := range inv.holes {
		if h.last >= low && h.first <= high {
			return max(h.first, low)
		}
	}
	return 0
}

// before returns the highest number below n that is in no hole.
func (inv *inventory) before(n uint64) uint64 {
	for _, h := range inv.holes {
		if h.first < n && n-1 <= h.last {
			return h.first - 1
		}
	}
	return n - 1
}

// listBases returns the files of the base with that name, or of all if it is empty.
func (a *Archive) listBases(ctx context.Context, only string) (map[string]baseFiles, error) {
	all := make(map[string]baseFiles)
	for file, err := range a.bases().At(only).List(ctx, "") {
		if err != nil {
			return nil, err
		}
		dir, name := path.Split(path.Join(only, file.Name))
		if !partFileName.MatchString(name) || file.Size == 0 {
			continue
		}
		files := all[path.Clean(dir)]
		files.count++
		files.size += file.Size
		if name == partName(files.inRow+1) {
			files.inRow++
		}
		all[path.Clean(dir)] = files
	}
	return all, nil
}

// checkParts fails unless files are the parts that b names.
func (a *Archive) checkParts(b *Base, files baseFiles) error {
	switch {
	case files.inRow < b.Parts:
		return a.partFile(b, files.inRow+1).damaged(fs.ErrNotExist)
	case files.count > b.Parts || b.Parts == 0 && b.Records > 0:
		return a.baseDamaged(b, "it has %d parts, and the log says %d, with %d records", files.count, b.Parts, b.Records)
	}
	return nil
}

// checkFiles is checkParts, and also fails if the size of a file has changed.
func (a *Archive) checkFiles(b *Base, files baseFiles) error {
	if err := a.checkParts(b, files); err != nil {
		return err
	}
	if b.Size > 0 && files.size != b.Size {
		return a.baseDamaged(b, "its files have %d bytes, and were stored with %d", files.size, b.Size)
	}
	return nil
}

func (a *Archive) baseDamaged(b *Base, format string, args ...any) error {
	return damaged("the base %s: %s", a.bases().At(b.Name), fmt.Sprintf(format, args...))
}
