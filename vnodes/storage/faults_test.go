package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// A stalled sync holds the acknowledgements, and nothing else: workers go on with
// what they have appended, readers with what is durable, other stores too.
func TestStalledSync(t *testing.T) {
	for _, op := range []string{"sync", "write"} {
		t.Run(op, func(t *testing.T) {
			files := storagetest.NewFaultFS()
			d := openDisk(t, testenv.TempDir(t), Options{FS: files})
			st, other := createStore(t, d), createNamed(t, d, "kv/p0009.bolt")
			put(t, st, "a", "durable", 1)
			put(t, other, "b", "durable", 1)
			stalled, release := files.Stall(op)
			defer release()
			acks := make(chan error, 100)
			st.Append([]Write{write("a", "newer", 2)}, func(err error) { acks <- err })
			<-stalled
			for i := range 50 { // they queue
				other.Append([]Write{write(fmt.Sprint("x", i), "v", 3)}, func(err error) { acks <- err })
			}
			if r, ok, err := st.Latest([]byte("a")); !ok || err != nil || string(r.Value) != "newer" {
				t.Errorf("latest: %q, %v, %v", r.Value, ok, err)
			}
			if r, ok, err := st.Get([]byte("a")); !ok || err != nil || string(r.Value) != "durable" {
				t.Errorf("get: %q, %v, %v", r.Value, ok, err)
			}
			if n := len(collect(t, other, nil)); n != 1 {
				t.Errorf("a fold of another store shows %d records", n)
			}
			if n := other.Digest().Records; n != 51 {
				t.Errorf("the digest counts %d records", n)
			}
			createNamed(t, d, "kv/p0010.bolt")
			if s := d.Stats(); s.TableBytes == 0 || s.LogErr != nil {
				t.Errorf("%+v", s)
			}
			select {
			case err := <-acks:
				t.Fatalf("acknowledged before the sync has ended: %v", err)
			default:
			}
			release()
			for range 51 {
				if err := <-acks; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// An I/O error in any operation of the log ends it: nothing more is acknowledged,
// everybody who waits is told, what was acknowledged is there after a restart.
func TestLogErrors(t *testing.T) {
	for _, op := range []string{"write", "sync", "create", "rename", "sync of folder"} {
		t.Run(op, func(t *testing.T) {
			dir, files := testenv.TempDir(t), storagetest.NewFaultFS()
			opts := Options{FS: files, SegmentBytes: 8 << 10}
			d := openDisk(t, dir, opts)
			st := createStore(t, d)
			put(t, st, "first", "v", 1)
			files.Set(func(o, path string) error {
				inLog := filepath.Base(filepath.Dir(path)) == logDir || filepath.Base(path) == logDir
				if o == op && inLog {
					return &os.PathError{Op: o, Path: path, Err: syscall.EIO}
				}
				return nil
			})
			acks := make(chan error, 100)
			for i := range cap(acks) { // enough for a new segment
				st.Append([]Write{write(fmt.Sprint(i), strings.Repeat("v", 1000), 2)}, func(err error) { acks <- err })
			}
			<-d.Failed()
			good := 1
			for range cap(acks) {
				if err := <-acks; err == nil {
					good++
				} else if !errors.Is(err, syscall.EIO) {
					t.Errorf("%v", err)
				}
			}
			if err := appendSync(st, write("later", "v", 3)); !errors.Is(err, syscall.EIO) {
				t.Errorf("an append after it: %v", err)
			}
			if s := d.Stats(); !errors.Is(s.LogErr, syscall.EIO) {
				t.Errorf("%+v", s)
			}
			if n := len(collect(t, st, nil)); n != good {
				t.Errorf("%d records are shown, %d were acknowledged", n, good)
			}
			if err := d.Close(); !errors.Is(err, syscall.EIO) {
				t.Errorf("close: %v", err)
			}
			files.Set(nil)
			d = openDisk(t, dir, opts)
			if n := len(collect(t, openStore(t, d), nil)); n < good {
				t.Errorf("%d records after a restart, %d were acknowledged", n, good)
			}
		})
	}
}

// A new file of a flush that cannot be made leaves the old one and the log. For
// want of space it is tried again; any other error ends its store, and no other.
func TestFlushFileErrors(t *testing.T) {
	for _, op := range []string{"create", "write", "sync", "rename", "sync of folder"} {
		for _, cause := range []error{syscall.EIO, syscall.ENOSPC} {
			t.Run(op+", "+cause.Error(), func(t *testing.T) {
				files := storagetest.NewFaultFS()
				d := openDisk(t, testenv.TempDir(t), Options{FS: files})
				st, other := createStore(t, d).(*diskStore), createNamed(t, d, "kv/p0009.bolt")
				put(t, st, "a", "1", 1)
				put(t, other, "b", "1", 1)
				files.Set(func(o, path string) error {
					if o == op && strings.Contains(path, "kv") {
						return cause
					}
					return nil
				})
				if err := rewriteNow(st, 0); !errors.Is(err, cause) && op != "rename" && op != "sync of folder" {
					t.Errorf("a flush: %v", err)
				}
				err := st.flush() // the next one, which says how the first has left the store
				files.Set(nil)
				if parts, _ := filepath.Glob(filepath.Join(d.dir, "kv", "*"+tempSuffix)); len(parts) > 0 && op != "rename" {
					t.Errorf("left behind: %v", parts)
				}
				again := cause == syscall.ENOSPC && op != "rename" && op != "sync of folder"
				if failed := d.Stats().FailedStores; again != (len(failed) == 0) || !again && failed[0].Name != testName {
					t.Errorf("failed stores: %+v; %v", failed, err)
				}
				if err := appendSync(st, write("a", "2", 2)); again != (err == nil) {
					t.Errorf("append: %v", err)
				}
				put(t, other, "b", "2", 2)
				if err := d.Err(); err != nil {
					t.Errorf("the log: %v", err)
				}
				want := "1"
				if again {
					want = "2"
				}
				after := openStore(t, openDisk(t, killedCopy(t, d.dir), Options{}))
				if r, ok, err := after.Get([]byte("a")); !ok || err != nil || string(r.Value) != want {
					t.Errorf("after a restart: %q, %v, %v", r.Value, ok, err)
				}
			})
		}
	}
}

// A disk that is full to the last byte refuses writes and loses nothing; with space
// all goes on, flushes too, and every acknowledged record is there.
func TestDiskFullToTheLastByte(t *testing.T) {
	testenv.Long(t)
	dir := storagetest.SmallDisk(t, 48<<10)
	data := filepath.Join(dir, "data")
	opts := Options{FlushAge: 20 * time.Millisecond, Low: Mark{Bytes: 1}, Critical: Mark{Bytes: 1}}
	d := startDisk(t, data, opts)
	st := createStore(t, d)
	good := 0
	fill := func() error {
		for range 30_000 {
			if err := appendSync(st, write(fmt.Sprintf("%06d", good), strings.Repeat("v", 900), 1)); err != nil {
				return err
			}
			good++
		}
		return nil
	}
	for range 3000 {
		put(t, st, fmt.Sprintf("%06d", good), strings.Repeat("v", 900), 1)
		good++
	}
	for round := range 3 {
		free := storagetest.FillDisk(t, dir)
		if err := fill(); !vfs.IsDiskFull(err) {
			t.Fatalf("round %d: %d records: %v", round, good, err)
		}
		if n := len(collect(t, st, nil)); n != good {
			t.Fatalf("round %d: %d of %d records while it is full", round, n, good)
		}
		free()
		storagetest.Until(t, "writes go on", func() bool {
			err := d.Writable("")
			if err == nil {
				err = appendSync(st, write(fmt.Sprintf("%06d", good), "v", 1))
			}
			if err == nil {
				good++
			} else if !vfs.IsDiskFull(err) && !errors.Is(err, ErrDiskFull) {
				t.Fatal(err)
			}
			return err == nil
		})
	}
	storagetest.Until(t, "all is in the file", func() bool { return d.memtableBytes.Load() == 0 })
	if failed := d.Stats().FailedStores; len(failed) > 0 || d.Err() != nil {
		t.Fatalf("%v, %v", failed, d.Err())
	}
	if n := len(collect(t, st, nil)); n != good {
		t.Errorf("%d of %d records", n, good)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if n := len(collect(t, openStore(t, openDisk(t, data, opts)), nil)); n != good {
		t.Errorf("%d of %d records after a restart", n, good)
	}
}
