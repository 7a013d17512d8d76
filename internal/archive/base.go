package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// Base is a copy of all records, which was read while the log went on.
type Base struct {
	Name    string    `json:"name"`
	Parts   int       `json:"parts"`
	After   uint64    `json:"after"` // it was begun after this segment
	Ready   uint64    `json:"ready"` // the first segment that was begun after its end
	Time    time.Time `json:"time"`  // Fixed of that segment
	Records int64     `json:"records"`
	Bytes   int64     `json:"bytes"`
	Size    int64     `json:"size,omitempty"`  // of its files
	Mends   bool      `json:"mends,omitempty"` // it was stored because the state before could not be restored
}

// Part writes one part of a base. Of its result only Records and Bytes count. It may be called again after an error.
type Part func(ctx context.Context, blocks io.Writer) (Round, error)

const (
	baseParallel = 2 // parts that are written at a time: a base is in no hurry, and callers are
	partTries    = 8
)

var (
	baseName     = regexp.MustCompile(`^\d{12}-[A-Z2-7]{8}$`)
	partFileName = regexp.MustCompile(`^\d{6,}\.seg$`)
)

func partName(n int) string { return fmt.Sprintf("%06d.seg", n) }

// basePrefix sorts after the bases begun before segment n, and before all others.
func basePrefix(n uint64) string { return fmt.Sprintf("%012d", n) }

// baseBegun returns the segment after which the base of a part's file was begun; 0 for other names.
func baseBegun(file string) (after uint64) {
	if name := path.Dir(file); baseName.MatchString(name) {
		after, _ = strconv.ParseUint(name[:12], 10, 64) // digits
	}
	return after
}

func (a *Archive) bases() store.Folder { return a.folder.At("base") }

// partFile returns the file of part n, counted from 1.
func (a *Archive) partFile(b *Base, n int) file {
	return file{folder: a.bases().At(b.Name), name: partName(n), zstd: a.zstd, archive: a.ID, base: b.Name, number: uint64(n)}
}

// writeBase stores a base that is begun after segment after.
func (a *Archive) writeBase(ctx context.Context, after uint64, parts []Part) (*Base, error) {
	b := &Base{Name: basePrefix(after) + "-" + rand.Text()[:8], Parts: len(parts), After: after}
	var records, size atomic.Int64
	err := parallel.For(ctx, len(parts), baseParallel, func(ctx context.Context, i int) error {
		r, err := writePart(ctx, a.partFile(b, i+1), parts[i])
		records.Add(r.Records)
		size.Add(r.Bytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	b.Records = records.Load()
	b.Bytes = size.Load()
	stored, err := a.listBases(ctx, b.Name)
	if err == nil {
		err = a.checkParts(b, stored[b.Name])
	}
	if err != nil {
		return nil, err
	}
	b.Size = stored[b.Name].size
	return b, nil
}

func writePart(ctx context.Context, f file, part Part) (r Round, err error) {
	head := &Head{Archive: f.archive, Number: f.number, ID: f.base, Since: 1}
	backoff := system.Backoff{First: 100 * time.Millisecond, Limit: 5 * time.Second}
	for try := 1; ; try++ {
		err = f.create(ctx, head, store.Compressed(func(blocks io.Writer) (err error) {
			r, err = part(ctx, blocks)
			return err
		}))
		if errors.Is(err, fs.ErrExist) { // an earlier try has lost only its reply
			err = errors.Join(err, f.folder.Delete(ctx, f.name))
		}
		hopeless := errors.Is(err, ErrStartOver) || errors.Is(err, store.ErrFull) || errors.Is(err, fs.ErrPermission)
		if err == nil || try == partTries || hopeless || !backoff.Sleep(ctx) {
			return r, err
		}
	}
}

// EachPart calls do with each part of b, from up to limit goroutines at a time. It fails unless the parts are
// those that b counts.
func (a *Archive) EachPart(ctx context.Context, b *Base, limit int, do func(*Segment) error) error {
	stored, err := a.listBases(ctx, b.Name)
	if err == nil {
		err = a.checkParts(b, stored[b.Name])
	}
	if err != nil {
		return err
	}
	var records atomic.Int64
	err = parallel.For(ctx, b.Parts, limit, func(ctx context.Context, i int) error {
		s, err := a.partFile(b, i+1).fetch(ctx)
		if err != nil {
			return err
		}
		records.Add(s.Records)
		return do(s)
	})
	if err == nil && records.Load() != b.Records {
		return a.baseDamaged(b, "it has %d records, and the log says %d", records.Load(), b.Records)
	}
	return err
}
