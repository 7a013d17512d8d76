package storage

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

// largeDisk is 64 stores of flushed records. Record i is in store i%64.
type largeDisk struct {
	stores  [benchVnodes]*diskStore
	records int
	batch   [32]Write
}

// openLargeDisk loads RINGCORE_TEST_COUNT records.
func openLargeDisk(b *testing.B) *largeDisk {
	records := testenv.Count(b, 100_000)
	d := startDisk(b, b.TempDir(), Options{ScrubBytes: 1})
	l := &largeDisk{records: records}
	for i := range l.batch {
		l.batch[i].Record = vnodes.Record{Value: make([]byte, benchValue)}
	}
	for p := range l.stores {
		id, name := Identity{Service: "bench", Partition: p}, fmt.Sprintf("bench/p%04d.bolt", p)
		st, err := d.Create(id, name)
		if err != nil {
			b.Fatal(err)
		}
		l.stores[p] = st.(*diskStore)
		for next := -1; next < records/benchVnodes; {
			l.put(p, func() int { next++; return next })
		}
		if err := l.stores[p].flush(); err != nil {
			b.Fatal(err)
		}
	}
	return l
}

func largeKey(dst []byte, p, row int) []byte {
	return strconv.AppendInt(append(dst[:0], "\x05benchbench-"...), int64(row*benchVnodes+p), 10)
}

func (l *largeDisk) anyRow() int { return rand.IntN(l.records / benchVnodes) }

// put appends a batch to store p.
func (l *largeDisk) put(p int, row func() int) {
	for i := range l.batch {
		l.batch[i].Key = largeKey(l.batch[i].Key, p, row())
	}
	l.stores[p].Append(l.batch[:], func(error) {})
}

// BenchmarkRecords is what the engine spends on a get, a range of ten records, a batch of puts, and a flush
// that replaces a tenth of a file's records.
func BenchmarkRecords(b *testing.B) {
	l := openLargeDisk(b)
	b.Run("get", func(b *testing.B) {
		var key []byte
		for b.Loop() {
			p := rand.IntN(benchVnodes)
			key = largeKey(key, p, l.anyRow())
			if _, ok, err := l.stores[p].Get(key); !ok {
				b.Fatalf("%q: %v", key, err)
			}
		}
	})
	for name, scan := range map[string]func(Store, []byte, func([]byte, vnodes.Record) bool) error{"range": Store.Ascend, "short range": AscendShort} {
		b.Run(name, func(b *testing.B) {
			var key []byte
			for b.Loop() {
				p, left := rand.IntN(benchVnodes), 10
				key = largeKey(key, p, l.anyRow())
				if err := scan(l.stores[p], key, func([]byte, vnodes.Record) bool { left--; return left > 0 }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	b.Run("flush", func(b *testing.B) {
		var spent time.Duration
		for b.Loop() {
			p := rand.IntN(benchVnodes)
			for range l.records / benchVnodes / 10 / len(l.batch) {
				l.put(p, l.anyRow)
			}
			before := system.CPUTime()
			if err := l.stores[p].disk.Flush(); err != nil {
				b.Fatal(err)
			}
			spent += system.CPUTime() - before
		}
		b.ReportMetric(float64(spent)/float64(b.N*l.records/benchVnodes), "cpu-ns/record")
	})
	b.Run("put", func(b *testing.B) {
		for b.Loop() {
			l.put(rand.IntN(benchVnodes), l.anyRow)
		}
		b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(l.batch)), "ns/record")
	})
}
