package cut_test

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/cut"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// logs are those of slots that have applied everything, up to a time.
type logs struct{ applied atomic.Uint64 }

func (l *logs) Progress(*slot.Vnode) slot.LogProgress {
	return slot.LogProgress{Unapplied: math.MaxUint64, Time: l.applied.Load()}
}

func (*logs) Hurry(*slot.Vnode, bool) {}

// reader follows a lone node.
type reader struct {
	*cut.Part
	t      *testing.T
	node   *hosttest.Node
	logs   logs
	req    cut.Request
	reread []ring.Partition
}

func withReader(t *testing.T, archive string, story func(*reader)) {
	sim.Bubble(t, func(t *testing.T) {
		r := &reader{t: t, req: cut.Request{Follower: cut.Follower{ID: "f", Archive: archive, Services: []string{"kv"}}, Cut: true}}
		_, r.node = hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return hosttest.Plain{} })
		m := r.node.Host.Load()
		v, err := m.Slots.Open(m.Env.Services[wire.ServiceID("kv")], 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		r.Part = cut.PartOf(v)
		r.SetLogs(&r.logs)
		r.req.Reread = func(_ string, p ring.Partition, _ func(*wire.Item) error) error {
			r.reread = append(r.reread, p)
			return nil
		}
		r.want(true, "")
		r.reread = nil
		story(r)
	})
}

// write stores a record in a partition, stamped that long ago.
func (r *reader) write(p ring.Partition, key, value string, age time.Duration) {
	r.t.Helper()
	w := hosttest.Write(key, value, clock.Time(time.Now().Add(-age)))
	if err := hosttest.VnodeOf(r.node.Host.Load(), p).MergeFrom(slot.FromReplica, []storage.Write{w}); err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(time.Millisecond)
}

// want checks the records of the next round, and stores it or not.
func (r *reader) want(store bool, want string) {
	r.t.Helper()
	var got []string
	r.req.Emit = func(_ string, _ ring.Partition, it *wire.Item) error {
		got = append(got, string(it.Key)+"="+string(it.Value))
		return nil
	}
	res, err := r.Round(r.t.Context(), &r.req)
	if err != nil || strings.Join(got, " ") != want {
		r.t.Fatalf("the round has %q, %v; want %q", got, err, want)
	}
	if store {
		r.req.After, r.req.Seq = res.Token, r.req.Seq+1
	}
}

func (r *reader) wantReread(want ...ring.Partition) {
	r.t.Helper()
	if !slices.Equal(r.reread, want) {
		r.t.Fatalf("the partitions %v were read again, want %v", r.reread, want)
	}
	r.reread = nil
}

func TestTailIsKeptUntilStored(t *testing.T) {
	withReader(t, "archive", func(r *reader) {
		room := r.Room()
		r.write(1, "b", "1", 0)
		r.write(1, "b", "2", 0)
		r.want(false, "b=2")
		r.write(1, "a", "3", 0)
		r.want(true, "a=3 b=2")
		r.want(true, "")
		r.wantReread()
		if r.Room() != room {
			t.Errorf("empty tails take %d bytes", room-r.Room())
		}
	})
}

func TestLostTailsAreReread(t *testing.T) {
	everyPartition := func(r *reader) (all []ring.Partition) {
		for p := range ring.Partition(r.node.World.Ring().Q()) {
			all = append(all, p)
		}
		return all
	}
	t.Run("no room", func(t *testing.T) {
		withReader(t, "archive", func(r *reader) {
			r.SetRoom(1000)
			r.write(1, "short", "v", 0)
			r.write(2, "long", strings.Repeat("v", 2000), 0)
			r.want(true, "short=v")
			r.wantReread(2)
			r.write(2, "later", "v", 0)
			r.want(true, "later=v")
			r.wantReread()
		})
	})
	t.Run("reader away", func(t *testing.T) {
		withReader(t, "archive", func(r *reader) {
			room := r.Room()
			r.write(1, "k", "v", 0)
			if time.Sleep(2 * time.Minute); r.Room() != room {
				t.Error("the tails are kept")
			}
			r.want(true, "")
			r.wantReread(everyPartition(r)...)
		})
	})
	t.Run("reader set back", func(t *testing.T) {
		withReader(t, "archive", func(r *reader) {
			old := r.req.Follower
			r.write(1, "k", "v", 0)
			r.want(true, "k=v")
			r.want(true, "")
			r.req.Follower = old
			r.want(true, "")
			r.wantReread(everyPartition(r)...)
		})
	})
	// A long reading empties the tails as it goes. If that round is not stored, their writes are lost.
	for _, stored := range []bool{true, false} {
		t.Run(map[bool]string{true: "flushed", false: "flushed in vain"}[stored], func(t *testing.T) {
			withReader(t, "archive", func(r *reader) {
				r.SetRoom(1000)
				r.write(2, "long", strings.Repeat("v", 2000), 0)
				quick := r.req.Reread
				r.req.Reread = func(_ string, _ ring.Partition, emit func(*wire.Item) error) (err error) {
					for range 3 { // more than there is room for
						r.write(1, "k", strings.Repeat("v", 600), 0)
						time.Sleep(time.Second)
						err = errors.Join(err, emit(&wire.Item{Key: []byte("old")}))
					}
					return err
				}
				r.want(stored, strings.TrimSpace(strings.Repeat("old= k="+strings.Repeat("v", 600)+" ", 3)))
				r.req.Reread = quick
				if r.want(true, ""); stored {
					r.wantReread()
				} else {
					r.wantReread(everyPartition(r)...)
				}
			})
		})
	}
}

// A backup's parts have no tombstones, so a record that a replica applies late could revive a deleted key.
func TestBackupGetsNoLateRecord(t *testing.T) {
	for _, archive := range []string{"", "archive"} {
		t.Run(cmp.Or(archive, "backup"), func(t *testing.T) {
			withReader(t, archive, func(r *reader) {
				r.logs.applied.Store(clock.Time(time.Now()))
				r.want(true, "")
				time.Sleep(time.Second)
				r.write(1, "late", "v", time.Minute)
				r.write(1, "new", "v", 0)
				r.want(true, map[string]string{"": "new=v", "archive": "late=v new=v"}[archive])
			})
		})
	}
}

func TestTailsOutlastAChangeOfServices(t *testing.T) {
	withReader(t, "archive", func(r *reader) {
		room := r.Room()
		r.req.Scope = lack.Scope{Absent: map[string]lack.Absence{"added": {Replicas: 1, Never: []ring.NodeID{r.Node}}}}
		for _, services := range [][]string{{"added", "kv"}, {"kv"}} {
			r.write(1, services[0], "v", 0)
			r.req.Services = services
			r.want(true, services[0]+"=v")
		}
		r.want(true, "")
		r.wantReread()
		if r.Room() != room {
			t.Errorf("empty tails take %d bytes", room-r.Room())
		}
	})
}

// No other replica tells the reader what a service that is left out has written before a tail began.
func TestTailOfALackingServiceGainsNoTrust(t *testing.T) {
	for _, lacks := range [][]lack.LeftOut{nil, {{Lack: lack.Lack{Service: "kv"}}}} {
		withReader(t, "archive", func(r *reader) {
			r.req.ID = "with new tails"
			r.req.Lacks = lacks
			for _, token := range []string{"first", "second"} {
				if err := r.PollOnly(r.t.Context(), r.req.Follower, token); err != nil {
					r.t.Fatal(err)
				}
				r.req.After = token
				time.Sleep(r.Config.SettleTime)
			}
			r.want(true, "")
			if read := len(r.reread) > 0; read != (lacks != nil) {
				r.t.Errorf("lacking %v, it reads the partitions %v", lacks, r.reread)
			}
		})
	}
}
