package sites

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/standby"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv"
)

var small = node.Config{Partitions: 8}

func (s *site) shop(i int) shop {
	s.t.Helper()
	got, err := inspect.Do(s.t.Context(), s.Node(0), shopKey(i), none{})
	s.Must(err)
	return got
}

func (s *site) wantHTTP(method, path, body string, status int, words ...string) {
	s.t.Helper()
	res, text := s.Request(s.Node(0), method, path, body, "Content-Type", "application/json")
	if res.StatusCode != status {
		s.t.Fatalf("%s %s: %s, want %d: %s", method, path, res.Status, status, text)
	}
	s.Must(testcluster.Mentions(text, words...))
}

func TestStandbyServesReadsAndRunsNothing(t *testing.T) {
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		b := a.another(1, withShops(8))
		a.Put("k", "1")
		_, err := order.Do(t.Context(), a.Node(0), shopKey(0), 10*time.Second)
		a.Must(err)
		a.setBucket("carts", wire.BucketChange{Siblings: new(true)})
		archiver, importer := pair(a, b)
		b.WantGet("k", "1")
		b.wantHTTP("GET", "/v1/buckets/carts", "", http.StatusOK, `"siblings":true`)
		a.wantHTTP("GET", "/metrics", "", http.StatusOK, "ringcore_archive_lag_seconds", `ringcore_cluster_role{role="primary"} 1`)
		b.wantHTTP("GET", "/metrics", "", http.StatusOK, "ringcore_standby_lag_seconds")
		b.wantHTTP("GET", "/v1/cluster/status", "", http.StatusOK, `"healthy":true`, `"role":"standby"`)

		b.wantHTTP("PUT", "/v1/kv/default/k", "2", http.StatusConflict, "refused", "standby")
		b.wantHTTP("PUT", "/v1/buckets/carts", `{"siblings":false}`, http.StatusConflict, "follow those of its primary")
		b.wantHTTP("POST", "/v1/cluster/set", `{"partitions":16}`, http.StatusConflict, "standby")
		b.wantHTTP("POST", "/v1/backup/kv/0?of=8", "", http.StatusConflict, "standby")
		if _, err = order.Do(t.Context(), b.Node(0), shopKey(0), 0); !errors.Is(err, ringcore.ErrRefused) {
			t.Fatalf("a command: %v", err)
		}
		redis := b.RESP(b.Node(0))
		for _, write := range [][]any{{"SET", "k", "2"}, {"INCR", "k"}, {"MSET", "k", "2", "l", "3"}, {"FLUSHALL"}} {
			if got := redis.Do(write...); !strings.HasPrefix(got, "-READONLY ") {
				t.Errorf("%v: %s", write, got)
			}
		}

		a.Put("k", "2")
		a.setBucket("carts", wire.BucketChange{Siblings: new(false)})
		b.awaitImported(a)
		b.WantGet("k", "2")
		b.wantHTTP("GET", "/v1/buckets/carts", "", http.StatusOK, `"siblings":false`)

		archiver.stop()
		b.Restart(b.Node(0))
		time.Sleep(3 * time.Minute)
		if got := b.shop(0); got.Orders != 1 || got.Fired != 0 {
			t.Fatalf("the standby has run the timer: %+v", got)
		}
		a.wantHTTP("GET", "/v1/standby", "", http.StatusOK, "the archive is far behind")
		a.wantHTTP("POST", "/v1/standby/demote", "{}", http.StatusConflict, "nothing was changed")
		b.wantHTTP("POST", "/v1/standby/promote", "{}", http.StatusConflict, "is lost", "3m")
		b.wantHTTP("POST", "/v1/standby/promote", `{"stopped":true,"accept_loss":true}`, http.StatusOK, `"role":"primary"`)
		b.Must(importer.wait())
		time.Sleep(time.Second)
		b.AwaitIdle()
		if got := b.shop(0); got.Fired != 1 || got.Receipts != 1 {
			t.Fatalf("the timer after the promotion: %+v", got)
		}
	})
}

// After a disaster the standby takes writes within five seconds, with a replica that has missed imports and without one
// that has them. The old primary cannot write the archive any more, nor follow it.
func TestPromotionAfterDisaster(t *testing.T) {
	const keys = 40
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(3, node.Config{Partitions: 16})
		a.Fill(keys, "old")
		archiver, importer := pair(a, b)
		behind := b.Node(0)
		b.Kill(behind)
		a.Fill(keys, "new")
		b.awaitImported(a)
		importer.stop()
		b.WantError(b.run(promote(admin.PromoteRequest{})), "not promoted", "was not demoted", "is lost")

		b.Kill(b.Node(0)) // with its hints
		b.Restart(behind)
		began := time.Now()
		b.Must(b.run(promote(afterDisaster)))
		b.Put("k", "b")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("the first write after %v", took)
		}
		b.WantFilled(keys, "new")

		a.Put("k", "a")
		if err := archiver.wait(); !errors.Is(err, archive.ErrFenced) {
			t.Fatalf("the old primary's archiver: %v", err)
		}
		a.WantError(a.run(follow), "is the primary")
		_, err := a.BackupClient().Demote(t.Context())
		a.WantError(err, "the archive lacks the last writes")
		a.WantError(a.run(follow), "writes that never reached it")
		a.WantError(a.run(promote(afterDisaster)), "writes that never reached it")
	})
}

// Of two standbys of a demoted primary only one is promoted without loss, and the other follows that.
func TestOnePromotionWins(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b, c := a.another(1, small), a.another(1, small)
		pair(a, b)
		c.start(follow, nil)
		c.awaitImported(a)
		switchOver(a, b)
		for _, late := range []*site{a, c} {
			if err := late.run(promote(admin.PromoteRequest{})); !errors.Is(err, standby.ErrLoss) {
				t.Fatalf("a second promotion: %v", err)
			}
		}
		b.start(backUp, nil)
		b.Put("k", "b")
		c.awaitImported(b)
		c.WantGet("k", "b")
	})
}

// A demotion is undone by a promotion, whether or not the archive has ended, and the standby misses nothing.
func TestDemotionIsUndone(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		a.wantHTTP("POST", "/v1/standby/demote", "{}", http.StatusConflict, "writes no archive")
		b := a.another(1, small)
		archiver, _ := pair(a, b)
		switchOver(a, a)
		a.Put("first", "v")
		b.awaitImported(a)

		archiver.stop()
		a.Put("second", "v")
		_, err := a.BackupClient().Demote(t.Context())
		a.WantError(err, "the archive lacks the last writes")
		a.Must(a.run(promote(admin.PromoteRequest{})))
		a.Put("third", "v")
		a.start(backUp, nil)
		switchOver(a, b)
		for _, key := range []string{"first", "second", "third"} {
			b.WantGet(key, "v")
		}
	})
}

func (s *site) add(member string) {
	s.t.Helper()
	_, err := s.Node(0).Command(s.t.Context(), "sets", ringcore.Call{Key: []byte("s"), Body: []byte(member)})
	s.Must(err)
}

func (s *site) wantSet(want string) {
	s.t.Helper()
	if got, err := s.Node(0).Query(s.t.Context(), "sets", ringcore.Call{Key: []byte("s")}); err != nil || string(got) != want {
		s.t.Fatalf("the set is %q, %v; want %q", got, err, want)
	}
}

// wantCart checks the siblings of a key, and returns their context.
func (s *site) wantCart(want ...string) kv.Options {
	s.t.Helper()
	o, err := s.Node(0).KV().Get(s.t.Context(), "carts", []byte("c"), kv.Options{})
	s.Must(err)
	got := []string{string(o.Value)}
	for _, sibling := range o.Siblings {
		got = append(got, string(sibling.Value))
	}
	if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
		s.t.Fatalf("the siblings are %q, want %q", got, want)
	}
	return kv.Options{Context: o.Context}
}

// Stamps survive, so a causal context of one site means the same at the other. A change feed does not.
func TestSwitchOverAndBackWithSiblingsAndMerger(t *testing.T) {
	testenv.SlowUnderRace(t)
	sets := testcluster.Services(testcluster.Service("sets", 0, testcluster.Set{}))
	simulate(t, 3, small, func(t *testing.T, a *site) {
		b := a.another(2, node.Config{Partitions: 32}, sets, testcluster.Secure)
		cart := func(s *site, value string, o kv.Options) {
			s.Must(s.Node(0).KV().Put(t.Context(), "carts", []byte("c"), []byte(value), o))
		}
		a.setBucket("carts", wire.BucketChange{Siblings: new(true)})
		pair(a, b)
		b.start(backUp, nil)
		watcher, err := a.Node(0).KV().Watch(t.Context(), "default", nil, "")
		a.Must(err)
		position := watcher.Position()
		cart(a, "a1", kv.Options{})
		seen := a.wantCart("a1")
		cart(a, "a2", kv.Options{})
		a.add("a")
		a.Put("deleted at b", "v")

		switchOver(a, b)
		b.wantCart("a1", "a2")
		cart(b, "b", seen)
		b.add("b")
		_, err = b.Node(0).KV().Delete(t.Context(), "default", []byte("deleted at b"), kv.Options{})
		b.Must(err)
		a.start(follow, nil)

		switchOver(b, a)
		a.wantCart("a2", "b")
		a.wantSet("ab")
		a.WantGet("deleted at b", "")
		a.add("c")
		a.wantSet("abc")
		if watcher, err = a.Node(0).KV().Watch(t.Context(), "default", nil, position); err == nil {
			_, err = watcher.Next(t.Context())
		}
		if !errors.Is(err, &wire.Error{Code: wire.PositionGone}) {
			t.Fatalf("a watcher that has missed the other site's delete: %v", err)
		}
	}, sets)
}

func records(nodes ...*node.Node) (n int64) {
	for _, node := range nodes {
		for _, slots := range node.Parts().Vnodes.Sizes() {
			for _, size := range slots {
				n += size.Records
			}
		}
	}
	return n
}

// A delete that a replica at each site misses, while neither archiver nor importer runs for as long as both clusters
// would need to collect its tombstone. In the end they do.
func TestDeleteThatReplicasMiss(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	cfg := node.Config{Partitions: 8, CompareEvery: 30 * time.Second}
	simulate(t, 3, cfg, func(t *testing.T, a *site) {
		b := a.another(3, cfg)
		a.setBucket("default", wire.BucketChange{Exact: new(wire.SwitchOff)})
		a.Put("deleted", "v")
		time.Sleep(time.Minute) // the new cluster's watermarks pass that record
		archiver, importer := pair(a, b)
		b.WantGet("deleted", "v")
		archiver.stop()
		importer.stop()
		a.Put("late", "v")
		missed := a.Node(0)
		a.Kill(missed)
		_, err := a.Node(0).KV().Delete(t.Context(), "default", []byte("deleted"), kv.Options{})
		a.Must(err)
		a.Restart(missed)
		time.Sleep(3 * time.Minute)
		for _, n := range a.Nodes() { // they lose their tails
			a.Restart(n)
		}

		missed = b.Node(0)
		b.Kill(missed)
		pair(a, b)
		b.Restart(missed)
		testcluster.Within(t, 10*time.Minute, "the standby has collected the tombstone", func() error {
			time.Sleep(10 * time.Second)
			if n := records(b.Nodes()...); n != 3*2 { // late, and that of nudge
				return fmt.Errorf("%d records", n)
			}
			return nil
		})
		switchOver(a, b)
		b.WantGet("deleted", "")
		b.WantGet("late", "v")
	})
}

// resend imports the records of the segments between two plans, as an importer does whose requests are late.
func (s *site) resend(after, to *archive.Plan) {
	s.t.Helper()
	ctx, a := s.t.Context(), s.archive()
	s.Must(a.Each(ctx, after.To, to.To, func(segment *archive.Segment) error {
		return segment.Read(ctx, func(blocks io.Reader) error {
			body, err := io.ReadAll(blocks)
			r := backupclient.Request{Method: http.MethodPost, Path: "/v1/standby/import/records", Query: url.Values{"archive": {a.ID}}, Body: body}
			return errors.Join(err, s.BackupClient().Send(ctx, r, nil))
		})
	}))
}

// A lone node has no watermarks, and collects tombstones by itself. But the value that one hides may be imported later.
func TestLoneStandbyKeepsDeletes(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, node.Config{Partitions: 8, Storage: "memory", CompareEvery: 10 * time.Second})
		_, importer := pair(a, b)
		importer.stop()
		before := a.awaitArchived()
		a.Put("k", "v")
		written := a.awaitArchived()
		_, err := a.Node(0).KV().Delete(t.Context(), "default", []byte("k"), kv.Options{})
		a.Must(err)
		b.resend(written, a.awaitArchived())
		time.Sleep(2 * time.Minute)
		b.resend(before, written)
		b.WantGet("k", "")

		b.start(follow, nil)
		testcluster.Within(t, 10*time.Minute, "the standby has collected the tombstone", func() error {
			time.Sleep(10 * time.Second)
			if n := records(b.Nodes()...); n != 1 { // that of nudge
				return fmt.Errorf("%d records", n)
			}
			return nil
		})
		b.resend(before, written)
		b.WantGet("k", "")
	})
}

// Nodes join and leave a standby, and the primary changes its partitions, with messages and timers under way.
func TestChangesAtBothSites(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		b, l := a.another(1, withShops(16)), newLoad(a)
		l.start(a, 300*time.Millisecond)
		pair(a, b)
		b.Join()
		b.Join()
		a.Resize(32)
		b.Settle()
		b.Leave(b.Node(0))
		switchOver(a, b)
		l.stop()
		l.check(b, time.Now())
	})
}

func TestImporterRefusals(t *testing.T) {
	cfg := withShops(8)
	cfg.Capabilities = []metadata.Capability{{Name: "shops.format", Newest: 1, Lasting: true}}
	simulate(t, 1, cfg, func(t *testing.T, a *site) {
		a.Put("k", "1")
		a.start(backUp, nil)
		a.awaitArchived()
		b := a.another(1, small)
		b.WantError(b.run(follow), `service "shops"`, "lacks")
		b = a.another(1, withShops(8))
		b.WantError(b.run(follow), "shops.format", "upgrade")

		b = a.another(1, cfg)
		b.Put("k", "2")
		_, err := b.Node(0).KV().Delete(t.Context(), "default", []byte("k"), kv.Options{})
		b.Must(err)
		b.WantError(b.run(follow), "has had some", "new cluster")
		b.Put("k", "it still takes writes")

		b = a.another(1, cfg)
		importer := b.start(follow, nil)
		b.awaitImported(a)
		importer.stop()
		other := &site{a.Site(1, cfg), t, store.NewMemory()}
		other.start(backUp, nil)
		other.awaitArchived()
		b.WantError((&site{b.Cluster, t, other.store}).run(follow), "this cluster has the records of")

		a.Put("k", "3")
		whole := a.awaitArchived().To.Number
		a.Put("k", "4")
		a.awaitArchived()
		a.Put("k", "5")
		a.awaitArchived()
		a.store.(*store.Memory).Set(fmt.Sprintf("log/%09d/%012d.seg", 0, whole+1), nil)
		if err := b.run(follow); !errors.Is(err, archive.ErrDamaged) {
			t.Fatalf("at a gap: %v", err)
		}
		if err := b.run(promote(afterDisaster)); !errors.Is(err, archive.ErrDamaged) {
			t.Fatalf("a promotion at a gap: %v", err)
		}
		b.wantHTTP("POST", "/v1/standby/promote", `{"without_archive":true}`, http.StatusConflict, "is lost")
		b.wantHTTP("POST", "/v1/standby/promote", `{"without_archive":true,"stopped":true,"accept_loss":true}`, http.StatusOK)
		b.WantGet("k", "3")
	})
}

// The name of a removed service may return, so a standby that cannot skip it does not go on with its records.
func TestStandbyStopsAtRemovedService(t *testing.T) {
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		b := a.another(1, withShops(8), skipsNoService)
		_, importer := pair(a, b)
		remove := func(s *site) {
			s.Restart(s.Node(0), testcluster.Services())
			s.Settle()
			s.wantHTTP("POST", "/v1/cluster/remove-service", `{"service":"shops","commit":true,"accept_loss":true}`, http.StatusOK)
		}
		remove(a)
		b.WantError(importer.wait(), `has removed service "shops"`)
		remove(b)
		b.start(follow, nil)
		b.awaitImported(a)
	})
}

// A standby that has only a part of a segment is promoted only by one who asks for that.
func TestHalfASegmentIsNotPromoted(t *testing.T) {
	simulate(t, 1, small, func(t *testing.T, a *site) {
		b := a.another(1, small)
		_, importer := pair(a, b)
		importer.stop()
		view := b.view()
		b.wantHTTP("POST", "/v1/standby/import/begin", fmt.Sprintf(`{"archive":%q,"to":%d}`, view.Source, view.Applied.Number+1), http.StatusOK)
		const force = `{"without_archive":true,"stopped":true,"accept_loss":true`
		b.wantHTTP("POST", "/v1/standby/promote", force+"}", http.StatusConflict, "unfinished", "--incomplete")
		b.wantHTTP("POST", "/v1/standby/promote", force+`,"incomplete":true}`, http.StatusOK, `"role":"primary"`)
		b.wantHTTP("POST", "/v1/standby/import/begin", fmt.Sprintf(`{"archive":%q,"to":9}`, view.Source), http.StatusConflict, "primary")
	})
}
