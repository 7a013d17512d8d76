package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

const filledName = "kv/p0012.s1.staging"

// fillWith appends records in order, ten at a time, and waits until they are durable.
func fillWith(t testing.TB, st Store, from, to int) (all []Write) {
	t.Helper()
	appends := (to - from + 9) / 10
	done := make(chan error, appends)
	for i := from; i < to; i += 10 {
		var writes []Write
		for j := i; j < min(i+10, to); j++ {
			writes = append(writes, write(fmt.Sprintf("key%06d", j), fmt.Sprint("value of ", j), uint64(j+1)))
		}
		st.Append(writes, func(err error) { done <- err })
		all = append(all, writes...)
	}
	for range appends {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// What was filled in order, and what came out of order behind it, is what a store holds
// that was written to as usual; also when it is opened again, under its name or another.
func TestFillInOrder(t *testing.T) {
	dir := testenv.TempDir(t)
	d := openDisk(t, dir, Options{})
	st, err := d.Fill(testID, filledName)
	if err != nil {
		t.Fatal(err)
	}
	model := make(modelStore)
	note := func(writes ...Write) {
		for _, w := range writes {
			model[string(w.Key)] = w.Record
		}
	}
	note(fillWith(t, st, 0, 500)...)
	long := []Write{
		write("long"+string(bytes.Repeat([]byte{'a'}, bolt.KeySegment)), "1", 1000),
		write("long"+string(bytes.Repeat([]byte{'a'}, bolt.KeySegment))+"b", "2", 1001),
		write("z", "", 1002),
	}
	if err := appendSync(st, long...); err != nil {
		t.Fatal(err)
	}
	note(long...)
	if want, _ := model.digest(); st.Digest() != want {
		t.Errorf("digest %+v, want %+v", st.Digest(), want)
	}
	if d.log.End() != d.log.Durable() || d.memtableBytes.Load() != 0 {
		t.Error("records that came in order went to the log")
	}
	late := []Write{write("key000007", "newer", 2000), write("key000007x", "between", 2001), write("zz", "behind", 2002)}
	if err := appendSync(st, late...); err != nil {
		t.Fatal(err)
	}
	note(late...)
	whole, err := FinishFill(st)
	if err != nil {
		t.Fatal(err)
	}
	if err := model.miscounts(whole); err != nil {
		t.Error(err)
	}
	if err := d.Rename(whole, "kv/p0012.bolt"); err != nil {
		t.Fatal(err)
	}
	same := func(st Store) {
		t.Helper()
		got, want := collect(t, st, nil), model.from(nil)
		if len(got) != len(want) {
			t.Fatalf("%d records, want %d", len(got), len(want))
		}
		for i := range got {
			if !equalWrites(got[i], want[i]) {
				t.Fatalf("record %d is %.60v, want %.60v", i, got[i], want[i])
			}
		}
	}
	same(whole)
	again := openDisk(t, killedCopy(t, dir), Options{})
	st, err = again.Open(testID, "kv/p0012.bolt")
	if err != nil {
		t.Fatal(err)
	}
	same(st)
	if err := model.miscounts(st); err != nil {
		t.Error(err)
	}
}

// Nothing is left of a store that was being filled and is not wanted.
func TestFillDropped(t *testing.T) {
	dir := testenv.TempDir(t)
	d := openDisk(t, dir, Options{})
	part := filepath.Join(dir, filledName) + tempSuffix
	gone := func(after string) {
		t.Helper()
		if _, err := os.Lstat(part); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the file is there after %s: %v", after, err)
		}
	}
	for _, end := range []string{"drop", "close and remove"} {
		st, err := d.Fill(testID, filledName)
		if err != nil {
			t.Fatal(err)
		}
		fillWith(t, st, 0, 20)
		if end == "drop" {
			err = st.Drop()
		} else {
			err = errors.Join(st.Close(), d.Remove(filledName))
		}
		if err != nil {
			t.Fatal(err)
		}
		gone(end)
		if err := appendSync(st, write("z", "late", 1)); !errors.Is(err, ErrClosed) {
			t.Errorf("append after %s: %v", end, err)
		}
	}
	st, err := d.Fill(testID, filledName)
	if err != nil {
		t.Fatal(err)
	}
	defer st.Close()
	fillWith(t, st, 0, 20)
	dir = killedCopy(t, dir)
	part = filepath.Join(dir, filledName) + tempSuffix
	openDisk(t, dir, Options{})
	gone("a restart")
}
