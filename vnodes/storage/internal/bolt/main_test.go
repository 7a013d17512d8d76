package bolt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// model is the values of a file's records.
type model map[string]string

func stored(key, value string) []byte {
	return record.Append(nil, []byte(key), &vnodes.Record{Value: []byte(value)})
}

func (m model) state() []byte { return binary.BigEndian.AppendUint64(nil, uint64(len(m))) }

// write writes a store's file with the records of m.
func (m model) write(t testing.TB, pageSize int64) (path string) {
	t.Helper()
	path = filepath.Join(testenv.TempDir(t), "p.bolt")
	f, err := vfs.OS{}.Create(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	w := newWriter(f, Records, pageSize)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		w.Put([]byte(key), stored(key, m[key]))
	}
	if err := errors.Join(w.Finish(map[string][]byte{StateKey: m.state()}), f.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

// update makes changes in f and in m.
func (m model) update(f *File, changes model) error {
	maps.Copy(m, changes)
	var keys [][]byte
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		keys = append(keys, []byte(key))
	}
	return f.UpdateRecords(keys, len(keys) > 1, func(tx *Tx) error {
		for _, key := range keys {
			if _, err := tx.Swap(key, stored(string(key), m[string(key)])); err != nil {
				return err
			}
		}
		return tx.SetValue(Meta, StateKey, m.state())
	})
}

// openStore opens the file at path until the test ends, with ample room for its index.
func openStore(t testing.TB, path string) *File {
	t.Helper()
	f, err := OpenStore(vfs.OS{}, path)
	if err != nil {
		t.Fatal(err)
	}
	f.UseIndex(new(Index))
	f.index.Room.Store(1 << 30)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// get returns the verified value under key.
func get(f *File, key string) (value string, found bool, err error) {
	err = f.Lookup(func(r *Reader) error {
		return r.Find([]byte(key), true, func(stored []byte) error {
			r, err := record.Parse([]byte(key), stored)
			value, found = string(r.Value), true
			return err
		})
	})
	return value, found, err
}

// walk returns the verified records of f, and fails if their keys do not ascend.
func walk(f *File) (model, error) {
	got, last := model{}, ""
	var failed error
	err := f.View(func(r *Reader) error {
		return r.Walk(nil, func(key, stored []byte) bool {
			r, err := record.Parse(key, stored)
			if failed = err; err == nil && string(key) <= last {
				failed = fmt.Errorf("%s is out of order", record.ShortKey(key))
			}
			got[string(key)], last = string(r.Value), string(key)
			return failed == nil
		})
	})
	return got, errors.Join(err, failed)
}

// numbered returns n records with the same value, from a number on.
func numbered(from, n int, value string) model {
	m := model{}
	for i := range n {
		m[numberedKey(from+i)] = value
	}
	return m
}

func numberedKey(i int) string { return fmt.Sprintf("k%05d", i) }

// overwrite changes bytes of a file that may be open.
func overwrite(t *testing.T, path string, at int, b []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt(b, int64(at))
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
