package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/backups"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func newKeyFile(t *testing.T) string {
	t.Helper()
	id, err := age.GenerateX25519Identity()
	name := filepath.Join(t.TempDir(), "backup.key")
	if err == nil {
		err = os.WriteFile(name, []byte(id.String()+"\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return name
}

// archiving runs backup --follow until stop, which fails unless it has worked all the time.
func (rc operator) archiving(args ...string) (stop func()) {
	ctx, cancel := context.WithCancel(rc.t.Context())
	var said strings.Builder
	code := make(chan int)
	go func() { code <- rc.stream(ctx, io.Discard, &said, append([]string{"backup", "--follow"}, args...)...) }()
	return sync.OnceFunc(func() {
		if cancel(); <-code != base.ExitOK {
			rc.t.Errorf("the archiver has failed:\n%s", &said)
		}
	})
}

// newCluster starts another cluster of one node.
func (rc operator) newCluster(partitions int) operator {
	return rc.at(rc.c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = partitions }))
}

func (rc operator) wantBucket(bucket string, want map[string]string) {
	rc.t.Helper()
	if got := rc.exported(bucket); !maps.Equal(got, want) {
		rc.t.Errorf("%s has %v, want %v", bucket, got, want)
	}
}

// A FLUSHALL is undone to the second before it: in another cluster, and in the same one.
func TestFlushAllIsUndone(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir, key, redis := filepath.Join(t.TempDir(), "archive"), newKeyFile(t), c.RESP(c.Node(1))
		redis.Want("OK", "MSET", "based", "1", "deleted", "1", "changed", "1")
		stop := rc.archiving(dir, "--key-file", key)
		defer stop()
		time.Sleep(3 * time.Second)
		redis.Want("1", "DEL", "deleted")
		redis.Want("OK", "MSET", "changed", "2", "new", "2")
		want := map[string]string{"based": "1", "changed": "2", "new": "2"}
		time.Sleep(1100 * time.Millisecond)
		at := time.Now().Format(time.RFC3339Nano)
		time.Sleep(time.Millisecond)
		redis.Want("OK", "FLUSHALL")
		time.Sleep(2 * time.Second)
		restore := func(more ...string) []string { return append([]string{"restore", dir, "--key-file", key}, more...) }

		var moments []backups.Moment
		rc.json(&moments, restore("--list", "--at", at)...)
		if chosen := slices.IndexFunc(moments, func(m backups.Moment) bool { return m.Chosen }); chosen < 0 || moments[chosen+1].Records < 3 {
			t.Errorf("the listing does not show the flush after the chosen moment: %+v", moments)
		}
		rc.exits(base.ExitRefused, "one archive", "backup", dir+"2", "--follow")
		other := rc.newCluster(16)
		other.ok(restore("--at", at)...)
		other.wantBucket("default", want)
		other.exits(base.ExitRefused, "--merge", restore("--at", at)...)
		other.exits(base.ExitFailed, "belongs to another cluster", "backup", dir, "--follow", "--key-file", key)

		rc.ok(restore("--at", at)...)
		rc.wantBucket("default", want)
		time.Sleep(4 * time.Second) // the archive has the restore too
		stop()
		rc.ok("backup", dir, "--end", "--key-file", key)
		next := rc.archiving(dir + "2")
		time.Sleep(time.Second)
		next()
		newest := rc.newCluster(8)
		newest.ok(restore()...)
		newest.wantBucket("default", want)
	})
}

// The archiver was given one endpoint, and that node hangs.
func TestArchiverLeavesAHungNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		defer rc.at(c.Node(0)).archiving(dir)()
		time.Sleep(3 * time.Second)
		c.Pause(c.Node(0))
		defer c.Resume(c.Node(0))
		time.Sleep(5 * time.Second)
		rc.at(c.Node(1)).ok("kv", "put", "k", "v")
		written := time.Now()
		time.Sleep(3 * time.Second)
		var spans []backups.Restorable
		if rc.json(&spans, "restore", dir, "--list"); spans[0].To.Before(written) {
			t.Errorf("the archive ends %s before the write", written.Sub(spans[0].To))
		}
	})
}

func TestDamagedArchiveRestoresNothing(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir, key := filepath.Join(t.TempDir(), "archive"), newKeyFile(t)
		stop := rc.archiving(dir, "--key-file", key)
		for _, value := range []string{"1", "2", "3"} {
			time.Sleep(2500 * time.Millisecond)
			rc.ok("kv", "put", "k", value)
		}
		time.Sleep(2 * time.Second)
		stop()
		to := rc.newCluster(8)
		to.exits(base.ExitFailed, "no key was given", "restore", dir)
		to.exits(base.ExitFailed, "another key", "restore", dir, "--key-file", newKeyFile(t))
		rc.exits(base.ExitFailed, "no key was given", "backup", dir, "--follow")
		to.exits(base.ExitFailed, "--list", "restore", dir, "--key-file", key, "--at", "1h ago")
		to.exits(base.ExitUsage, "without --users", "restore", dir, "--key-file", key, "--users")
		row := regexp.MustCompile(`archive +(\S+ \S+) +(\S+ \S+)`).FindStringSubmatch(to.ok("restore", dir, "--key-file", key, "--list"))
		for _, at := range row[1:] {
			to.ok("restore", dir, "--key-file", key, "--verify", "--at", at)
		}

		segments, _ := filepath.Glob(filepath.Join(dir, "log", "*", "*"))
		missing := segments[len(segments)-4] // that of the second put: an empty one follows each
		c.Must(os.Remove(missing))
		to.exits(base.ExitFailed, "does not exist", "restore", dir, "--key-file", key, "--verify")
		_, refusal, code := to.run("restore", dir, "--key-file", key, "--endpoint", to.endpoint)
		if code != base.ExitFailed || !strings.Contains(refusal, missing) {
			t.Errorf("exit %d, or the file is not named: %s", code, refusal)
		}
		to.wantBucket("default", map[string]string{})
		to.ok(strings.Fields(recommended(refusal, "restore"))[1:]...)
		to.wantBucket("default", map[string]string{"k": "1"})
	})
}

func TestBrokenOffRestoreServesNothing(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		plain, archive := filepath.Join(t.TempDir(), "plain"), filepath.Join(t.TempDir(), "archive")
		for i := range 16 {
			rc.ok("kv", "put", fmt.Sprint(i), "v")
		}
		rc.ok("backup", plain)
		stop := rc.archiving(archive)
		time.Sleep(3 * time.Second)
		stop()
		want := rc.exported("default")
		var to operator
		var stored atomic.Int64
		proxy := &httputil.ReverseProxy{Transport: c.HTTP().Transport, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: to.endpoint}) }}
		failing := rc.mock(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Content-Type") == admin.RecordBlocks && stored.Add(1) > 2 {
				hangUp(w, r)
			}
			proxy.ServeHTTP(w, r)
		})
		for _, from := range [][]string{{plain}, {archive}, {archive, "--service", "kv"}} {
			to = rc.newCluster(8)
			stored.Store(0)
			restore := append([]string{"restore"}, from...)
			to.exits(base.ExitTimeout, "not restored whole", append(restore, "--endpoint", failing)...)
			for key := range want {
				to.exits(base.ExitRefused, "restore", "kv", "get", key)
			}
			to.ok(restore...)
			to.wantBucket("default", want)
		}
	})
}

func TestUsersAreRestoredOnRequest(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		plain, archive := filepath.Join(t.TempDir(), "plain"), filepath.Join(t.TempDir(), "archive")
		for _, name := range []string{"app", "gone", "revoked-since"} {
			rc.ok("user", "add", name, "--role", "write", "--bucket", "carts")
		}
		rc.ok("user", "remove", "gone")
		rc.ok("backup", plain, "--users")
		stop := rc.archiving(archive, "--users")
		time.Sleep(3 * time.Second)
		stop()
		usersOf := func(rc operator) (all admin.BackupUsers, text string) {
			c.Must(rc.get("/v1/backup/users", &all))
			_, text = rc.http("GET", "/v1/backup/users", "")
			return all, text
		}
		_, want := usersOf(rc)
		for _, from := range []string{plain, archive} {
			to := rc.newCluster(8)
			to.ok("restore", from, "--users")
			if _, got := usersOf(to); got != want || !strings.Contains(got, "token_hash") {
				t.Errorf("from %s: %s, want %s", from, got, want)
			}
		}
		rc.ok("user", "remove", "revoked-since")
		rc.exits(base.ExitOK, "user revoked-since", "restore", plain, "--users")
		if all, text := usersOf(rc); all.Users[2].Role != "" {
			t.Errorf("a revoked token is back: %s", text)
		}
	})
}
