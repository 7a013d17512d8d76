package overload

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// diskFlood is more writes than the commit logs of the first nodes take.
type diskFlood struct {
	linkFlood
	cfg       node.Config
	limited   int   // nodes
	rate      int64 // of their disks, in bytes a second
	memtables int64
	filled    int // bytes in them at the start
	least     int // writes that must succeed
}

// newDiskFlood offers twice a disk's bytes. An exact write is logged twice: as an entry, and when that is applied.
func newDiskFlood(rate int) diskFlood {
	values := rate / linkValue
	return diskFlood{
		linkFlood: linkFlood{writer: linkNode("default"), size: linkValue, keys: 1000, perSecond: 2 * values, timeout: 5 * time.Second},
		limited:   3, rate: int64(rate), memtables: 256 << 20, least: values / 2 * int(linkFloodTime.Seconds()),
	}
}

func (f diskFlood) check(t *testing.T) {
	f.cfg.Partitions = 8
	f.cfg.Services = []ringcore.Service{typed.Service("album", albumFill.By(typed.Update(onAlbumFill)), albumTurn.By(typed.Update(onAlbumTurn)))}
	testcluster.Simulate(t, 3, f.cfg, func(t *testing.T, c *testcluster.Cluster) {
		for i := range 40 {
			c.Must(linkNode("default")(c)(t.Context(), fmt.Sprint("read", i), f.filled/40+1))
		}
		time.Sleep(5 * time.Second)
		for _, n := range c.Nodes()[:f.limited] {
			c.LimitDisk(n, sim.Capacity{Operations: 3000, Bytes: f.rate})
		}
		var gets, puts linkCalls
		small := f.writer(c)
		gets.Go(func() {
			for i := range 40 {
				time.Sleep(linkFloodTime / 40)
				puts.start(t, 5*time.Second, func(ctx context.Context) error { return small(ctx, fmt.Sprint("small", i), 100) })
				gets.start(t, 5*time.Second, func(ctx context.Context) error {
					_, err := c.Node(i%3).KV().Get(ctx, "default", fmt.Append(nil, "read", i), kv.Options{})
					return err
				})
			}
		})
		flood := f.run(t, c)
		gets.Wait()
		puts.Wait()
		t.Logf("flood: %v; small puts: %v; gets: %v", flood, &puts, &gets)
		if len(flood.others) > 0 || flood.done < f.least {
			t.Errorf("at least %d of the flood should succeed, and the others be refused", f.least)
		}
		if gets.done < 40 || puts.done < 40 {
			t.Error("the neighbours have failed")
		}
		s := c.AwaitStatus(c.Node(2), "all report", func(s *admin.StatusView) bool { return len(s.Silent) == 0 })
		if testcluster.Mentions(s.Reasons, "its disk cannot keep up") != nil || testcluster.Mentions(s.Warnings, "its link to") == nil {
			t.Errorf("status says %s %q %q", s.Level, s.Reasons, s.Warnings)
		}
		c.Heal()
	}, func(s *testcluster.Spec) { s.MemtableBytes = f.memtables })
}

func TestFullCommitLogServesOthers(t *testing.T) { newDiskFlood(3e6).check(t) }

func TestEachKindOfFloodLeavesTheCommitLogToOthers(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for name, change := range map[string]func(*diskFlood){
		"quorum":          func(f *diskFlood) { f.cfg.Buckets, f.least = "quorum", 2*f.least },
		"one replica":     func(f *diskFlood) { f.cfg.Replicas, f.perSecond, f.least = 1, 3*f.perSecond, 3*f.least },
		"a slow majority": func(f *diskFlood) { f.limited = 2 },
		"a Go client":     func(f *diskFlood) { f.writer = linkClient("default") },
		"short commands":  func(f *diskFlood) { f.writer = linkAlbum },
		"a patient burst": func(f *diskFlood) { f.burst, f.perSecond, f.timeout = f.least, 0, 20*time.Second },
		"flushes too":     func(f *diskFlood) { f.memtables, f.filled, f.least = 16<<20, 15<<20, f.least/3 },
	} {
		t.Run(name, func(t *testing.T) {
			f := newDiskFlood(3e6)
			change(&f)
			f.check(t)
		})
	}
}
