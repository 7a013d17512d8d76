package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

var testID = Identity{ClusterID: "c1", NodeID: "00000000000000ff", Service: "kv", Partition: 12}

const testName = "kv/p0012.bolt"

// eachStorage runs test with every implementation.
func eachStorage(t *testing.T, test func(t *testing.T, open func(testing.TB) Storage)) {
	t.Run("disk", func(t *testing.T) {
		test(t, func(t testing.TB) Storage { return startDisk(t, testenv.TempDir(t), Options{}) })
	})
	t.Run("memory", func(t *testing.T) { test(t, func(testing.TB) Storage { return MemoryStorage() }) })
}

// openDisk opens the storage in dir until the test ends. It flushes, compacts and scrubs only when the
// test says so, and its sizes are small and the same on every machine.
func openDisk(t testing.TB, dir string, opts Options) *Disk {
	t.Helper()
	opts.MemtableBytes, opts.SegmentBytes = cmp.Or(opts.MemtableBytes, 32<<20), cmp.Or(opts.SegmentBytes, 64<<10)
	return mustOpen(t, recoverDisk, dir, opts)
}

// startDisk is OpenDisk until the test ends, for tests that are true whenever the background work runs.
func startDisk(t testing.TB, dir string, opts Options) *Disk {
	t.Helper()
	return mustOpen(t, OpenDisk, dir, opts)
}

func mustOpen(t testing.TB, open func(string, Options) (*Disk, error), dir string, opts Options) *Disk {
	t.Helper()
	opts.Logger = discardLogger()
	d, err := open(dir, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func createStore(t testing.TB, s Storage) Store {
	t.Helper()
	st, err := s.Create(testID, testName)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	return st
}

func openStore(t testing.TB, s Storage) Store {
	t.Helper()
	st, err := s.Open(testID, testName)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	return st
}

// put appends one record and waits until it is durable.
func put(t testing.TB, st Store, key, value string, time uint64) {
	t.Helper()
	if err := appendSync(st, write(key, value, time)); err != nil {
		t.Fatal(err)
	}
}

func write(key, value string, time uint64) Write {
	return Write{Key: []byte(key), Record: vnodes.Record{Stamp: vnodes.Stamp{Time: time}, Value: []byte(value)}}
}

func appendSync(st Store, writes ...Write) error {
	done := make(chan error, 1)
	st.Append(writes, func(err error) { done <- err })
	return <-done
}

// collect is every record of st from key on.
func collect(t testing.TB, st Store, from []byte) []Write {
	t.Helper()
	var all []Write
	err := st.Ascend(from, func(key []byte, r vnodes.Record) bool {
		r.Value = bytes.Clone(r.Value)
		all = append(all, Write{Key: bytes.Clone(key), Record: r})
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// modelStore is what a store must look like.
type modelStore map[string]vnodes.Record

func (m modelStore) digest() (d Digest, maxTime uint64) {
	for key, r := range m {
		d.sum(recordDigest([]byte(key), &r))
		maxTime = max(maxTime, r.Stamp.Time)
	}
	return d, maxTime
}

// miscounts reports a store whose digest or hash tree is not the model's.
func (m modelStore) miscounts(st Store) error {
	want, _ := m.digest()
	if got := st.Digest(); got != want {
		return fmt.Errorf("digest %+v, not %+v", got, want)
	}
	var leaves Tree
	for key, r := range m {
		leaves.add([]byte(key), recordDigest([]byte(key), &r))
	}
	if got, err := st.Tree(); got != leaves || err != nil {
		return fmt.Errorf("a hash tree that is not that of the records: %v", err)
	}
	return nil
}

// from is the records from key on, in order.
func (m modelStore) from(key []byte) []Write {
	var all []Write
	for _, k := range slices.Sorted(maps.Keys(m)) {
		if k >= string(key) {
			all = append(all, Write{Key: []byte(k), Record: m[k]})
		}
	}
	return all
}

func equalWrites(a, b Write) bool {
	return bytes.Equal(a.Key, b.Key) && storagetest.EqualRecords(a.Record, b.Record)
}

func TestStoreLikeModel(t *testing.T) {
	testenv.Long(t)
	fewChecks(t)
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		storage := open(t)
		run := 0
		rapid.Check(t, func(rt *rapid.T) {
			run++
			name := fmt.Sprintf("kv/p%d.bolt", run)
			st, err := storage.Create(testID, name)
			if err != nil {
				rt.Fatal(err)
			}
			model, maxTime := modelStore{}, uint64(0)
			defer func() { _ = st.Drop() }()
			rt.Repeat(map[string]func(*rapid.T){
				"append": func(rt *rapid.T) {
					writes := make([]Write, rapid.IntRange(1, 4).Draw(rt, "count"))
					for i := range writes {
						writes[i] = Write{Key: storagetest.DrawKey(rt), Record: storagetest.DrawRecord(rt)}
						model[string(writes[i].Key)] = writes[i].Record
						maxTime = max(maxTime, writes[i].Record.Stamp.Time)
					}
					st.Append(writes, func(err error) {
						if err != nil {
							t.Error(err)
						}
					})
				},
				"latest": func(rt *rapid.T) {
					key := storagetest.DrawKey(rt)
					got, ok, err := st.Latest(key)
					want, has := model[string(key)]
					if ok != has || err != nil || !storagetest.EqualRecords(want, got) {
						rt.Fatalf("%s: %+v, %v, %v, not %+v", record.ShortKey(key), got, ok, err, want)
					}
				},
				"get": func(rt *rapid.T) {
					if err := st.Sync(); err != nil {
						rt.Fatal(err)
					}
					key := storagetest.DrawKey(rt)
					got, ok, err := st.Get(key)
					want, has := model[string(key)]
					if ok != has || err != nil || !storagetest.EqualRecords(want, got) {
						rt.Fatalf("%s: %+v, %v, %v, not %+v", record.ShortKey(key), got, ok, err, want)
					}
				},
				"ascend": func(rt *rapid.T) {
					if err := st.Sync(); err != nil {
						rt.Fatal(err)
					}
					from := storagetest.DrawKey(rt)
					want, got := model.from(from), collect(t, st, from)
					if !slices.EqualFunc(want, got, equalWrites) {
						rt.Fatalf("a fold from %s shows %d records, not %d, or others", record.ShortKey(from), len(got), len(want))
					}
					if got := collect(t, shortScans{st}, from); !slices.EqualFunc(want, got, equalWrites) {
						rt.Fatalf("AscendShort from %s shows %d records, not %d, or others", record.ShortKey(from), len(got), len(want))
					}
				},
				"reopen": func(rt *rapid.T) {
					if err := st.Close(); err != nil {
						rt.Fatal(err)
					}
					if st, err = storage.Open(testID, name); err != nil {
						rt.Fatal(err)
					}
				},
				"": func(rt *rapid.T) {
					if err := model.miscounts(st); err != nil {
						rt.Fatal(err)
					}
					if got := st.MaxTime(); got != maxTime {
						rt.Fatalf("highest time %d, not %d", got, maxTime)
					}
				},
			})
		})
	})
}

func TestStoreCallsDoneInOrder(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		st := createStore(t, open(t))
		const n = 1000
		order := make(chan int, n+2)
		for i := range n {
			st.Append([]Write{write(fmt.Sprint(i%7), "v", uint64(i))}, func(err error) {
				if err != nil {
					t.Error(err)
				}
				order <- i
			})
		}
		st.Append([]Write{{Key: nil}}, func(err error) {
			if !errors.Is(err, &wire.Error{Code: wire.BadRequest}) {
				t.Errorf("an empty key: %v", err)
			}
			order <- n
		})
		st.Append([]Write{write("a", "v", 1), {Key: make([]byte, MaxKeySize+1)}}, func(err error) {
			if !errors.Is(err, &wire.Error{Code: wire.TooLarge}) {
				t.Errorf("a huge key: %v", err)
			}
			order <- n + 1
		})
		for i := range n + 2 {
			if got := <-order; got != i {
				t.Fatalf("done of %d came as number %d", got, i)
			}
		}
		if _, ok, err := st.Get([]byte("a")); ok || err != nil {
			t.Errorf("half of a refused batch was entered: %v, %v", ok, err)
		}
		if err := appendSync(st, write("x", "after", 1)); err != nil {
			t.Errorf("after a refusal: %v", err)
		}
	})
}

func TestStoreClosed(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		storage := open(t)
		st := createStore(t, storage)
		acknowledged := make(chan error, 100)
		for i := range cap(acknowledged) {
			st.Append([]Write{write(fmt.Sprint(i), "v", 1)}, func(err error) { acknowledged <- err })
		}
		if err := st.Close(); err != nil {
			t.Fatal(err)
		}
		if len(acknowledged) != cap(acknowledged) {
			t.Errorf("Close came before %d of the acknowledgements", cap(acknowledged)-len(acknowledged))
		}
		_, _, getErr := st.Get([]byte("1"))
		for what, err := range map[string]error{
			"append": appendSync(st, write("late", "v", 1)),
			"get":    getErr,
			"ascend": st.Ascend(nil, func([]byte, vnodes.Record) bool { return true }),
			"sync":   st.Sync(),
			"close":  st.Close(),
			"drop":   st.Drop(),
			"rename": func() error {
				if err := storage.Rename(st, "kv/other.bolt"); !errors.Is(err, ErrClosed) {
					return err
				}
				return ErrClosed
			}(),
		} {
			if !errors.Is(err, ErrClosed) {
				t.Errorf("%s: %v", what, err)
			}
		}
		if n := len(collect(t, openStore(t, storage), nil)); n != 100 {
			t.Errorf("%d of 100 records", n)
		}
	})
}

// What a store returns may be changed by the caller without harm.
func TestStoreReturnsCopies(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		st := createStore(t, open(t))
		put(t, st, "key", "value", 1)
		latest, _, _ := st.Latest([]byte("key"))
		got, _, _ := st.Get([]byte("key"))
		clear(latest.Value)
		clear(got.Value)
		for range 2 {
			err := st.Ascend(nil, func(key []byte, r vnodes.Record) bool {
				if string(key) != "key" || string(r.Value) != "value" {
					t.Errorf("%q: %q", key, r.Value)
				}
				clear(key)
				clear(r.Value)
				return true
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A fold beside a writer sees every record that was there before exactly once,
// in order, and the writer's in whole batches of one transaction or not at all.
func TestAscendWhileWriting(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		st := createStore(t, open(t))
		const stable = 3 * chunkRecords
		writes := make([]Write, stable)
		for i := range writes {
			writes[i] = write(fmt.Sprintf("k%05d", 2*i), "stable", 1)
		}
		if err := appendSync(st, writes...); err != nil {
			t.Fatal(err)
		}
		i := 0
		last, seen := "", 0
		err := st.Ascend(nil, func(key []byte, r vnodes.Record) bool {
			// The worker goes on while the fold runs, which here is this goroutine.
			st.Append([]Write{write(fmt.Sprintf("k%05d", (i*7919)%(2*stable)|1), "new", 2)}, func(error) {})
			i++
			if string(key) <= last {
				t.Fatalf("%q after %q", key, last)
			}
			last = string(key)
			if string(r.Value) == "stable" {
				seen++
			}
			return true
		})
		if err != nil || seen != stable {
			t.Errorf("%d of %d stable records seen; %v", seen, stable, err)
		}
	})
}

// shortScans is a Store whose Ascend is AscendShort.
type shortScans struct{ Store }

func (s shortScans) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return AscendShort(s.Store, from, fn)
}

// A short scan reads little beyond what it is asked for, here not as far as a damaged record.
func TestAscendShortReadsLittle(t *testing.T) {
	st, path := createDiskStore(t)
	var writes []Write
	for i := range chunkRecords {
		writes = append(writes, write(fmt.Sprintf("k%04d", i), fmt.Sprintf("<value %04d>", i), 1))
	}
	if err := errors.Join(appendSync(st, writes...), st.flush()); err != nil {
		t.Fatal(err)
	}
	patch(t, path, []byte("<value 0030>"), []byte("<value 0031>"))
	upTo := func(last string) error {
		return AscendShort(st, nil, func(key []byte, _ vnodes.Record) bool { return string(key) < last })
	}
	if before, behind := upTo("k0010"), upTo("k0040"); before != nil || !errors.Is(behind, ErrCorrupt) {
		t.Errorf("before the damage: %v; behind it: %v", before, behind)
	}
}

func TestAscendStops(t *testing.T) {
	eachStorage(t, func(t *testing.T, open func(testing.TB) Storage) {
		st := createStore(t, open(t))
		big := strings.Repeat("x", chunkBytes/2)
		for i := range 5 {
			put(t, st, fmt.Sprint(i), big, 1)
		}
		for stop := range 5 {
			calls := 0
			err := st.Ascend(nil, func([]byte, vnodes.Record) bool { calls++; return calls <= stop })
			if err != nil || calls != stop+1 {
				t.Errorf("%d calls, not %d; %v", calls, stop+1, err)
			}
		}
	})
}

func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }
