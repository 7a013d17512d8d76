package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// volumeOf is an empty volume of some size.
type volumeOf struct {
	vfs.FS
	total int64
}

func (v volumeOf) Space(string) (free, total int64, err error) { return v.total, v.total, nil }

func TestWriteBufferScalesSizesAndAge(t *testing.T) {
	for _, x := range []struct {
		name                      string
		buffer, disk, tables, log int64
		age                       time.Duration
	}{
		{"default", 0, 1 << 40, 32 << 20, 512 << 20, 30 * time.Second},
		{"larger", 128 << 20, 1 << 40, 128 << 20, 2 << 30, 2 * time.Minute},
		{"smaller", 16 << 20, 1 << 40, 16 << 20, 512 << 20, 30 * time.Second},
		{"small disk", 128 << 20, 4 << 30, 64 << 20, 512 << 20, time.Minute},
	} {
		t.Run(x.name, func(t *testing.T) {
			d := openDisk(t, testenv.TempDir(t), Options{WriteBuffer: x.buffer, FS: volumeOf{vfs.OS{}, x.disk}})
			if d.opts.MemtableBytes != x.tables || d.opts.LogBytes != x.log || d.Space().Reserve < 3*x.tables {
				t.Errorf("memtables %d, log %d, reserve %d", d.opts.MemtableBytes, d.opts.LogBytes, d.Space().Reserve)
			}
			s := createStore(t, d).(*diskStore)
			put(t, s, "a", "v", 1)
			after := func(wait time.Duration) time.Time { return time.Unix(0, s.since.Load()).Add(wait) }
			if s.isAged(after(x.age), false) || !s.isAged(after(2*x.age), false) {
				t.Errorf("it is not flushed at one to two times %s", x.age)
			}
			if s.isAged(after(10*time.Minute), true) || !s.isAged(after(21*time.Minute), true) {
				t.Error("under a light load it is not flushed after 10 to 20 minutes")
			}
		})
	}
}

func TestSmallerBufferTakesTheLogOfALargerOne(t *testing.T) {
	const records = 4000
	dir, value := testenv.TempDir(t), strings.Repeat("v", 1000)
	st := createStore(t, openDisk(t, dir, Options{WriteBuffer: 64 << 20, SegmentBytes: 1 << 20}))
	for i := range records {
		put(t, st, fmt.Sprint(i), value, 1)
	}
	d := startDisk(t, killedCopy(t, dir), Options{MemtableBytes: 1 << 20, LogBytes: 1 << 20, SegmentBytes: 1 << 20})
	st = openStore(t, d)
	put(t, st, "last", value, 2) // waits for a flush
	if n := len(collect(t, st, nil)); n != records+1 {
		t.Errorf("%d records", n)
	}
	if n := d.Stats().TableBytes; n > 1<<20 {
		t.Errorf("the memtables still have %d bytes", n)
	}
}

func TestWriteBufferDoesNotDelayMirroredStores(t *testing.T) {
	d := openDisk(t, testenv.TempDir(t), Options{WriteBuffer: 256 << 20, LogBytes: 256 << 10, FS: volumeOf{vfs.OS{}, 1 << 40}})
	plain, mirrored := createStore(t, d), createNamed(t, d, "kv/p0009.bolt")
	NewMirrored(mirrored, func(take func([]Write)) { take([]Write{write("0", "v", 1)}) })
	for i := range 40 {
		put(t, plain, fmt.Sprint(i), strings.Repeat("v", 10_000), 1)
		put(t, mirrored, fmt.Sprint(i), strings.Repeat("v", 10_000), 1)
	}
	if d.nextFlush(time.Now()) != mirrored.(*diskStore) {
		t.Error("the mirrored store is not due")
	}
	if s := d.nextFlush(time.Now()); s != nil {
		t.Errorf("%s is due", s.name)
	}
}

// BenchmarkRestart opens a disk that has crashed with a nearly full buffer of values of 1 kB, and then closes it.
func BenchmarkRestart(b *testing.B) {
	for _, size := range []int64{192 << 20, 1 << 30} {
		b.Run(fmt.Sprint(size>>20, "MiB"), func(b *testing.B) {
			opts := Options{WriteBuffer: size, Logger: discardLogger()}
			var opening, closing time.Duration
			for range b.N {
				dir := crashedWithFullBuffer(b, opts)
				began := time.Now()
				d := mustOpen(b, recoverDisk, dir, opts)
				opened := time.Now()
				if err := d.Close(); err != nil {
					b.Fatal(err)
				}
				opening += opened.Sub(began)
				closing += time.Since(opened)
			}
			b.ReportMetric(opening.Seconds()/float64(b.N), "s/open")
			b.ReportMetric(closing.Seconds()/float64(b.N), "s/close")
		})
	}
}

func crashedWithFullBuffer(b *testing.B, opts Options) string {
	dir, value := b.TempDir(), strings.Repeat("v", 1000)
	d, err := recoverDisk(dir, opts) // it is never closed, for that would flush it
	if err != nil {
		b.Fatal(err)
	}
	stores := make([]Store, 64)
	for i := range stores {
		stores[i] = createNamed(b, d, fmt.Sprintf("kv/p%04d.bolt", i))
	}
	writes := make([]Write, 1000)
	for n := 0; d.Stats().TableBytes < d.opts.MemtableBytes; n++ {
		for i := range writes {
			writes[i] = write(fmt.Sprint(i, "/", n), value, 1)
		}
		if err := appendSync(stores[n%len(stores)], writes...); err != nil {
			b.Fatal(err)
		}
	}
	if err := d.log.Close(); err != nil {
		b.Fatal(err)
	}
	for _, s := range d.allStores() {
		_ = s.file.close(s)
	}
	d.blocks.Close()
	d.cache.Close()
	return dir
}
