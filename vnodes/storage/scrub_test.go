package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// scrubbed is a disk that notes what damage it tells of.
func scrubbed(t *testing.T, opts Options) (d *Disk, told func() []error) {
	t.Helper()
	return scrubbedIn(t, testenv.TempDir(t), opts)
}

func scrubbedIn(t *testing.T, dir string, opts Options) (d *Disk, told func() []error) {
	t.Helper()
	var mu sync.Mutex
	var all []error
	opts.ScrubBytes = 1 << 40
	opts.Damaged = func(_ string, still func() bool, err error) {
		mu.Lock()
		defer mu.Unlock()
		if still() {
			all = append(all, err)
		}
	}
	return openDisk(t, dir, opts), func() []error {
		mu.Lock()
		defer mu.Unlock()
		return all
	}
}

// The scrub verifies every record, long values and keys too, of open and idle
// files, and names the one that is damaged.
func TestScrubFindsDamage(t *testing.T) {
	d, told := scrubbed(t, Options{})
	st := createNamed(t, d, "kv/p0000.bolt")
	long := strings.Repeat("long value ", 200_000)
	for _, w := range []Write{write("a", long, 1), write(strings.Repeat("k", 3*bolt.KeySegment), "of a long key", 1), write("z", "<short>", 1)} {
		if err := appendSync(st, w); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	scrubNow(t, d)
	if errs := told(); len(errs) > 0 || d.scrubs.records.Load() != 3 {
		t.Fatalf("%d records; %v", d.scrubs.records.Load(), errs)
	}
	path := d.path("kv/p0000.bolt")
	for i, damage := range []struct{ what, key string }{{"of a long key", "kkkk"}, {"<short>", `"z"`}, {long[:1<<20], `"a"`}} {
		at := bytes.Index(storagetest.ReadFile(t, path), []byte(damage.what)) + len(damage.what) - 1
		storagetest.FlipBit(t, path, at)
		scrubNow(t, d)
		if errs := told(); len(errs) != i+1 || !errors.Is(errs[i], ErrCorrupt) || !strings.Contains(errs[i].Error(), damage.key) || !strings.Contains(errs[i].Error(), "kv/p0000.bolt") {
			t.Errorf("%.10q: %.200v", damage.what, errs)
		}
		storagetest.FlipBit(t, path, at)
	}
	at := bytes.Index(storagetest.ReadFile(t, path), []byte(bolt.TreeKey)) + len(bolt.TreeKey) + 2*record.ChecksumSize
	storagetest.FlipBit(t, path, at)
	scrubNow(t, d)
	if errs := told(); len(errs) != 4 || !errors.Is(errs[3], ErrCorrupt) || !strings.Contains(errs[3].Error(), bolt.TreeKey) {
		t.Errorf("the hash tree: %v", errs)
	}
	storagetest.FlipBit(t, path, at)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}

// Files that change while they are read are not taken for damaged ones.
func TestScrubBesideFlushes(t *testing.T) {
	testenv.Long(t)
	d, told := scrubbed(t, Options{})
	st := createNamed(t, d, "kv/p0000.bolt")
	var ended atomic.Bool
	var wg sync.WaitGroup
	var checkpoints atomic.Int64
	wg.Go(func() {
		for n := uint64(1); !ended.Load(); n++ {
			for i := range 300 {
				key := fmt.Sprintf("k%04d", (i*7+int(n)*13)%2000)
				st.Append([]Write{write(key, strings.Repeat(fmt.Sprint(n), 50+i), n)}, func(error) {})
			}
			if err := d.Flush(); err != nil {
				t.Error(err)
				return
			}
			checkpoints.Add(1)
		}
	})
	for !t.Failed() && len(told()) == 0 && (checkpoints.Load() < 20 || d.scrubs.records.Load() < 2000) {
		scrubNow(t, d)
	}
	ended.Store(true)
	wg.Wait()
	if errs := told(); len(errs) > 0 {
		t.Errorf("%d files are said to be damaged: %v", len(errs), errs[0])
	}
}

// A segment of the log that is needed is damaged while the node runs: its records
// are in memory, and go to their files; the next start does not need the segment.
func TestScrubOfLog(t *testing.T) {
	testenv.Long(t)
	const segmentHeader = 128
	for _, at := range []int{70, segmentHeader + 9, segmentHeader + 3000, -40} {
		opts := Options{SegmentBytes: 16 << 10, FlushAge: time.Hour}
		d, told := scrubbedIn(t, testenv.TempDir(t), opts)
		st := createNamed(t, d, "kv/p0000.bolt")
		model := modelStore{}
		for i := range 600 {
			w := write(fmt.Sprintf("k%04d", i), strings.Repeat("v", 100), uint64(i+1))
			if err := appendSync(st, w); err != nil {
				t.Fatal(err)
			}
			model[string(w.Key)] = w.Record
		}
		scrubNow(t, d)
		before := d.log.End().Segment()
		if before < 4 || d.scrubs.bytes.Load() < 32<<10 {
			t.Fatalf("%d segments, %d bytes read", before, d.scrubs.bytes.Load())
		}
		hurt := segmentPath(d.dir, 2)
		content := storagetest.ReadFile(t, hurt)
		if at < 0 {
			at += len(bytes.TrimRight(content, "\x00"))
		}
		storagetest.FlipBit(t, hurt, at)
		if at == 70 { // the header is there twice
			storagetest.FlipBit(t, hurt, 7)
		}
		scrubNow(t, d)
		if errs := told(); len(errs) > 0 {
			t.Errorf("byte %d: %v", at, errs)
		}
		if d.log.Start().Segment() <= 2 {
			t.Errorf("byte %d of %s: the damaged segment is still needed", at, filepath.Base(hurt))
		}
		dir := killedCopy(t, d.dir)
		after, err := openDisk(t, dir, opts).Open(testID, "kv/p0000.bolt")
		if err != nil {
			t.Fatalf("byte %d: %v", at, err)
		}
		if err := model.miscounts(after); err != nil {
			t.Errorf("byte %d: %v", at, err)
		}
	}
}

// Damage to the log is found, and cured by a flush, only once trimming has stopped.
func TestScrubSkipsLogThatIsTrimmed(t *testing.T) {
	t.Parallel()
	d, _ := scrubbed(t, Options{SegmentBytes: 16 << 10, FlushAge: time.Hour})
	st, opened := createNamed(t, d, testName), time.Now()
	pass := d.scrubber(opened)
	fillUpTo := func(segment uint64) {
		for d.log.End().Segment() < segment {
			if err := appendSync(st, write("k", strings.Repeat("v", 3000), 1)); err != nil {
				t.Fatal(err)
			}
		}
	}
	fillUpTo(3)
	if err := errors.Join(d.Flush(), d.trim()); err != nil {
		t.Fatal(err)
	}
	damaged := d.log.End().Segment() + 1
	fillUpTo(damaged + 2)
	storagetest.FlipBit(t, segmentPath(d.dir, int(damaged)), 1000)
	for _, age := range []time.Duration{3 * time.Hour, 4 * time.Hour, 6 * time.Hour} { // the first pass sees the trim
		err := pass(opened.Add(age))
		if cured := d.log.Start().Segment() > damaged; err != nil || cured != (age == 6*time.Hour) {
			t.Errorf("after %v: cured is %t, error %v", age, cured, err)
		}
	}
}

// scrubNow is one pass of the scrub.
func scrubNow(t testing.TB, d *Disk) {
	t.Helper()
	if err := d.Scrub(); err != nil {
		t.Fatal(err)
	}
}

// watchedFile records the longest read, and calls afterStat once its size has been taken.
type watchedFile struct {
	*os.File
	afterStat func()
	longest   int
}

func watchFile(t *testing.T, path string, afterStat func()) *watchedFile {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return &watchedFile{File: f, afterStat: afterStat}
}

func (f *watchedFile) Stat() (fs.FileInfo, error) {
	defer f.afterStat()
	return f.File.Stat()
}

func (f *watchedFile) ReadAt(b []byte, at int64) (int, error) {
	f.longest = max(f.longest, len(b))
	return f.File.ReadAt(b, at)
}

// A file that a flush extends just as the scrub begins must not be taken for a truncated one.
func TestScrubOfGrowingFile(t *testing.T) {
	t.Parallel()
	d, _ := scrubbed(t, Options{})
	st := createNamed(t, d, "kv/p0000.bolt")
	flush := func(key string, size int) {
		if err := errors.Join(appendSync(st, write(key, strings.Repeat("v", size), 1)), d.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	flush("a", 4<<20) // large enough for the next flush to update in place
	f := watchFile(t, d.path("kv/p0000.bolt"), func() { flush("b", 1) })
	if _, changed, found, err := d.checkLive(f, nil); !changed || err != nil {
		t.Errorf("the update was not noticed: found %v, error %v", found, err)
	}
}

// Values can be larger than the memory that a background task may take.
func TestScrubReadsLongValuesInPieces(t *testing.T) {
	t.Parallel()
	d, _ := scrubbed(t, Options{})
	st := createNamed(t, d, "kv/p0000.bolt")
	if err := errors.Join(appendSync(st, write("a", strings.Repeat("v", 2<<20), 1)), d.Flush()); err != nil {
		t.Fatal(err)
	}
	f := watchFile(t, d.path("kv/p0000.bolt"), func() {})
	if _, _, found, err := d.checkLive(f, nil); found != nil || err != nil || f.longest > 256<<10 {
		t.Errorf("read %d bytes at once: found %v, error %v", f.longest, found, err)
	}
}
