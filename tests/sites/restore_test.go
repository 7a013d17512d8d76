package sites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// failingAt returns cmd with a cluster that cannot be reached for one route.
func failingAt(path string, cmd command) command {
	return func(ctx context.Context, s *site, client *backupclient.Client, folder store.Folder) error {
		send := client.Send
		client.Send = func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
			if r.Path == path {
				return errors.New("unreachable")
			}
			return send(ctx, r, read)
		}
		return cmd(ctx, s, client, folder)
	}
}

func TestUnfinishedRestoreServesNothing(t *testing.T) {
	simulate(t, 1, withShops(8), func(t *testing.T, a *site) {
		a.start(backUp, nil)
		a.Put("k", "1")
		earlier := a.awaitArchived()
		_, err := order.Do(t.Context(), a.Node(0), shopKey(0), time.Minute)
		a.Must(err)
		plan := a.awaitArchived()

		b := a.another(1, withShops(16))
		b.WantError(b.run(failingAt("/v1/standby/import/end", restorePlan(plan))), "unreachable")
		b.Restart(b.Node(0))
		time.Sleep(2 * time.Minute)
		b.wantHTTP("GET", "/v1/kv/default/k", "", http.StatusConflict, "a restore is unfinished")
		b.wantHTTP("GET", "/v1/kv/default?list=keys", "", http.StatusConflict, "a restore is unfinished")
		b.wantHTTP("GET", "/v1/export/0?of=16", "", http.StatusConflict, "unfinished")
		b.wantHTTP("PUT", "/v1/kv/default/k", "2", http.StatusConflict, "a restore is unfinished")
		b.AwaitLevel(b.Node(0), admin.Unavailable, "a restore is unfinished")
		b.WantError(b.run(promote(afterDisaster)), "unfinished", "restore again")
		b.WantError(b.run(restorePlan(earlier)), "use a new cluster")

		before := time.Now()
		b.Must(b.start(restorePlan(plan), eachStep()).wait())
		b.WantGet("k", "1")
		time.Sleep(time.Second)
		a.AwaitIdle()
		if got := b.shop(0); got.Fired != 1 || got.Receipts != 1 || got.FiredAt.Before(before) {
			t.Fatalf("the timer after the restore: %+v", got)
		}
	})
}

// While one service is restored, the others serve.
func TestRestoreClosesItsServicesOnly(t *testing.T) {
	simulate(t, 3, withShops(8), func(t *testing.T, a *site) {
		client := a.BackupClient()
		_, err := order.Do(t.Context(), a.Node(0), shopKey(0), 5*time.Second)
		a.Must(err)
		a.Must(client.BeginRestore(t.Context(), "monday", []string{"shops"}))
		a.Put("k", "1")
		_, err = inspect.Do(t.Context(), a.Node(1), shopKey(0), none{})
		a.WantError(err, "a restore is unfinished")
		a.WantError(client.BeginRestore(t.Context(), "tuesday", nil), "another restore, of monday")
		a.WantError(client.EndRestore(t.Context(), "tuesday"), "backup monday is unfinished")
		time.Sleep(time.Minute)
		before := time.Now()
		a.Must(client.EndRestore(t.Context(), "monday"))
		time.Sleep(time.Second)
		a.AwaitIdle()
		if got := a.shop(0); got.Fired != 1 || got.FiredAt.Before(before) {
			t.Fatalf("the timer: %+v", got)
		}
	})
}

// The state before an accident is restored into the same cluster, over its tombstones and across a resize. Its standby
// follows that.
func TestFlushIsUndoneInPlace(t *testing.T) {
	testenv.SlowUnderRace(t)
	sets := testcluster.Services(testcluster.Service("sets", 0, testcluster.Set{}))
	simulate(t, 1, small, func(t *testing.T, a *site) {
		const keys = 30
		b := a.another(1, small, sets)
		a.setBucket("carts", wire.BucketChange{Siblings: new(true)})
		a.Fill(keys, "in the base")
		a.Put("deleted", "v")
		a.add("a")
		pair(a, b)
		a.Resize(16)
		a.Fill(keys/2, "later")
		a.add("b")
		_, err := a.Node(0).KV().Delete(t.Context(), "default", []byte("deleted"), kv.Options{})
		a.Must(errors.Join(err, put(t.Context(), a.Node(0), "carts", "c", "1"), put(t.Context(), a.Node(0), "carts", "c", "2")))
		plan := a.awaitArchived()
		for _, bucket := range []string{"default", "carts"} {
			_, err = a.Node(0).KV().Clear(t.Context(), bucket, kv.Options{})
			a.Must(err)
		}

		if err := a.run(restorePlan(plan)); !errors.Is(err, backupclient.ErrNotNew) {
			t.Fatalf("an import over tombstones: %v", err)
		}
		client := a.BackupClient()
		chain, err := restore.Into(client).Flatten(t.Context(), a.archive(), plan, store.Folder{Store: &store.Spool{Memory: 1000}})
		a.Must(err)
		a.Must(restore.Into(client).Partitions(t.Context(), chain, []string{"kv", "sets"}))
		b.awaitImported(a)
		for _, s := range []*site{a, b} {
			s.WantFilled(keys/2, "later")
			s.WantGet(testcluster.Key(keys-1), fmt.Sprint("in the base", keys-1))
			s.WantGet("deleted", "")
			s.wantSet("ab")
			s.wantCart("1", "2")
		}
	}, sets)
}

// After a switch-over the archive goes on with the base of the old primary, which may have had more partitions.
func TestRestoreInPlaceAfterSwitchOverToFewerPartitions(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 16}, func(t *testing.T, a *site) {
		const keys = 30
		b := a.another(1, small)
		a.Fill(keys, "in the base")
		pair(a, b)
		switchOver(a, b)
		b.start(backUp, nil)
		b.Fill(keys/2, "later")
		_, err := b.Node(0).KV().Delete(t.Context(), "default", []byte(testcluster.Key(keys-2)), kv.Options{})
		b.Must(err)
		plan := b.awaitArchived()
		_, err = b.Node(0).KV().Clear(t.Context(), "default", kv.Options{})
		b.Must(err)

		client := b.BackupClient()
		chain, err := restore.Into(client).Flatten(t.Context(), b.archive(), plan, store.Folder{Store: &store.Spool{Memory: 1000}})
		b.Must(err)
		b.Must(restore.Into(client).Partitions(t.Context(), chain, []string{"kv"}))
		b.WantFilled(keys/2, "later")
		b.WantGet(testcluster.Key(keys-2), "")
		b.WantGet(testcluster.Key(keys-1), fmt.Sprint("in the base", keys-1))
	})
}

// The base and the segments before the removal of a service have its records. No later moment has them.
func TestRestoreLeavesOutRemovedService(t *testing.T) {
	testenv.SlowUnderRace(t)
	sets := testcluster.Services(testcluster.Service("sets", 0, testcluster.Set{}))
	simulate(t, 1, small, func(t *testing.T, a *site) {
		a.add("a")
		a.start(backUp, nil)
		a.awaitArchived()
		a.add("b")
		a.awaitArchived()
		a.Restart(a.Node(0), testcluster.Services())
		a.Settle()
		a.wantHTTP("POST", "/v1/cluster/remove-service", `{"service":"sets","commit":true,"accept_loss":true}`, http.StatusOK)
		a.Must(a.another(1, small, testcluster.Services()).run(restorePlan(a.awaitArchived())))

		a.Restart(a.Node(0), sets)
		a.Settle()
		a.add("c")
		plan := a.awaitArchived()
		b := a.another(1, small, sets)
		b.Must(b.run(restorePlan(plan)))
		b.wantSet("c")

		client := b.BackupClient()
		chain, err := restore.Into(client).Flatten(t.Context(), b.archive(), plan, store.Folder{Store: &store.Spool{Memory: 1000}})
		b.Must(err)
		b.Must(restore.Into(client).Partitions(t.Context(), chain, []string{"sets"}))
		b.wantSet("c")
	}, sets)
}

// A cluster that is held at an older version stays open during a restore, and can still be rolled back.
func TestRestoreKeepsAHold(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Hold: map[string]int{"metadata": 5}}, func(t *testing.T, a *site) {
		client, before := a.BackupClient(), a.Node(0).Parts().Meta.State().Format
		a.Must(client.BeginRestore(t.Context(), "monday", nil))
		a.Put("k", "v")
		a.Must(client.EndRestore(t.Context(), "monday"))
		if got := a.Node(0).Parts().Meta.State().Format; got != before {
			t.Fatalf("metadata version %d is in use, and was %d", got, before)
		}
	})
}
