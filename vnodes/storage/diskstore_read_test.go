package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/internal/cache"
)

// Lookups give the current records after each kind of flush, whatever the keys have in common.
func TestPointLookups(t *testing.T) {
	testenv.Long(t)
	testenv.SlowUnderRace(t)
	long := strings.Repeat("-", 150) // makes the trees deep
	for name, key := range map[string]func(i int) string{
		"short":         func(i int) string { return fmt.Sprint(i) },
		"common prefix": func(i int) string { return fmt.Sprint(long, i) },
		"common middle": func(i int) string { return fmt.Sprint(i%7, long, i) },
		"extreme bytes": func(i int) string { return strings.NewReplacer("0", "\x00", "1", "\xff").Replace(fmt.Sprintf("%b", i)) },
		"no room":       func(i int) string { return fmt.Sprint(i, long) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const keys = 3000
			st, _ := createDiskStore(t)
			room := &st.disk.index.Room
			if name == "no room" {
				room.Store(0)
			}
			before, model, draw := room.Load(), map[string]string{}, rand.New(rand.NewPCG(1, 2))
			for round, flush := range []func(*diskStore) error{(*diskStore).flush, updateNow, (*diskStore).flush} {
				var writes []Write
				for i := range keys / 2 {
					k, size := key(draw.IntN(keys)), 100
					if i%100 == 0 {
						size = draw.IntN(32 << 10)
					}
					model[k] = fmt.Sprint(round, i, strings.Repeat("v", size))
					writes = append(writes, write(k, model[k], 1))
				}
				if err := errors.Join(appendSync(st, writes...), flush(st)); err != nil {
					t.Fatal(err)
				}
				for i := range keys {
					k := []byte(key(i))
					for range 3 { // the last is from the cache
						if r, _, err := st.Get(k); err != nil || string(r.Value) != model[string(k)] {
							t.Fatalf("round %d, key %d: %.20q, %v", round, i, r.Value, err)
						}
					}
				}
			}
			if before == 0 && room.Load() != 0 {
				t.Errorf("the index took %d bytes without room", -room.Load())
			}
			if err := st.Close(); err != nil || room.Load() != before {
				t.Errorf("after Close the index holds %d bytes; %v", before-room.Load(), err)
			}
		})
	}
}

// A reader never gets an older record than was appended, although flushes change the file under the cache.
func TestCacheFollowsFlushes(t *testing.T) {
	testenv.Long(t)
	st, _ := createDiskStore(t)
	const keys = 4
	var padding []Write // small files are not cached
	for i := range 64 {
		padding = append(padding, write(fmt.Sprint("padding", i), strings.Repeat("v", 3000), 1))
	}
	if err := appendSync(st, padding...); err != nil {
		t.Fatal(err)
	}
	var written [keys]atomic.Uint64
	var readers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer readers.Wait()
	defer stop()
	for range 2 {
		readers.Go(func() {
			for i := 0; ctx.Err() == nil; i = (i + 1) % keys {
				want := written[i].Load()
				if r, _, err := st.Get(fmt.Append(nil, i)); err != nil || r.Stamp.Time < want {
					t.Errorf("key %d has time %d after %d was written: %v", i, r.Stamp.Time, want, err)
					return
				}
				runtime.Gosched()
			}
		})
	}
	for n := uint64(1); n <= 60; n++ {
		flush := []func(*diskStore) error{(*diskStore).flush, updateNow}[n/7%2]
		if err := appendSync(st, write(fmt.Sprint(n%keys), strings.Repeat("v", int(n%3)*cache.MaxEntry/2), n)); err != nil {
			t.Fatal(err)
		}
		written[n%keys].Store(n)
		if err := flush(st); err != nil {
			t.Fatal(err)
		}
	}
}
