package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// written is one write of a key: what it wrote, "" for a delete, and when.
type written struct {
	value        string
	begun, ended time.Time
	done         bool // acknowledged
}

// loadWriters write keys of their own, one after the other, and note what comes of it.
type loadWriters struct {
	t      *testing.T
	stop   context.CancelFunc
	ends   sync.WaitGroup
	spare  atomic.Bool // a quarter of the keys is no longer written
	mu     sync.Mutex  // held to note a write
	writes map[string][]written
}

// startLoadWriters has n clients write keys keys each. It returns when every key has been written.
func startLoadWriters(t *testing.T, c *testcluster.Cluster, n, keys int) *loadWriters {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	w := &loadWriters{t: t, stop: stop, writes: make(map[string][]written)}
	cl := c.Client(client.Config{})
	t.Cleanup(w.end)
	for i := range n {
		random := rand.New(rand.NewPCG(1, uint64(i)))
		write := func(key, seq int) {
			value := fmt.Sprintf("%d.%d", i, seq)
			if random.IntN(5) == 0 {
				value = ""
			}
			w.write(t.Context(), cl, fmt.Sprintf("w%d/%04d", i, key), value) // a canceled write could take effect after end
		}
		for key := range keys {
			write(key, key)
		}
		w.ends.Go(func() {
			for seq := keys; ctx.Err() == nil; seq++ {
				among := keys
				if w.spare.Load() {
					among -= keys / 4
				}
				write(random.IntN(among), seq)
				time.Sleep(time.Millisecond)
			}
		})
	}
	return w
}

func (w *loadWriters) write(ctx context.Context, c *client.Client, key, value string) {
	x := written{value: value, begun: time.Now()}
	var err error
	if value == "" {
		_, err = c.Delete(ctx, "load", []byte(key), client.WriteOptions{})
	} else {
		err = c.Put(ctx, "load", []byte(key), []byte(value), client.WriteOptions{})
	}
	x.ended, x.done = time.Now(), err == nil || errors.Is(err, client.ErrNotFound) && value == ""
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes[key] = append(w.writes[key], x)
}

// end ends the load.
func (w *loadWriters) end() {
	w.stop()
	w.ends.Wait()
}

// check compares what was restored of each key with what may be there: what was
// acknowledged before from, or what was written after that and begun before to.
func (w *loadWriters) check(got map[string]string, from, to time.Time) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	exact, wrong := 0, 0
	for key, writes := range w.writes {
		may := map[string]bool{"": true}
		for _, x := range writes {
			if x.done && x.ended.Before(from) {
				clear(may)
			}
			if x.begun.Before(to) {
				may[x.value] = true
			}
		}
		if len(may) == 1 {
			exact++
		}
		if !may[got[key]] {
			if wrong++; wrong < 5 {
				w.t.Errorf("%s is %q, may be %v", key, got[key], slices.Sorted(maps.Keys(may)))
			}
		}
	}
	for key := range got {
		if w.writes[key] == nil {
			w.t.Errorf("%s was never written", key)
		}
	}
	if wrong > 0 || exact < len(w.writes)/10 {
		w.t.Errorf("%d of %d keys are wrong, %d could have one value only", wrong, len(w.writes), exact)
	}
}

// Backups of three nodes under load, one of them dead in the second, are restored into two
// nodes with other partitions: record for record what was acknowledged before.
func TestBackupUnderLoad(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := t.TempDir()
		first, second, third, whole := filepath.Join(dir, "1"), filepath.Join(dir, "2"), filepath.Join(dir, "3"), filepath.Join(dir, "whole")
		rc.ok("bucket", "set", "carts", "siblings=true")
		rc.ok("kv", "put", "-b", "carts", "anna", "milk")
		rc.ok("kv", "put", "-b", "carts", "anna", "eggs")
		rc.ok("kv", "put", "-b", "carts", "berta", "bread")
		var read struct{ Context string }
		rc.json(&read, "kv", "get", "-b", "carts", "berta")
		w := startLoadWriters(t, c, 8, 20)
		rc.ok("backup", first)
		c.Crash(c.Node(2))
		w.spare.Store(true) // some keys have one right value, however long the backup takes
		from := time.Now()
		rc.ok("backup", second, "--base", first)
		to := time.Now()
		w.end()
		time.Sleep(time.Millisecond)
		ended := time.Now()
		rc.ok("backup", third, "--base", second)
		rc.at(c.Node(1)).ok("backup", whole)

		a, b := openRecords(t, third), openRecords(t, whole)
		if !maps.Equal(a, b) || len(a) == 0 {
			t.Errorf("%d records by three backups, %d by one", len(a), len(b))
		}
		w.check(inBucket(a, "load"), ended, ended)

		otherRing := func(s *testcluster.Spec) { s.Partitions, s.Replicas = 32, 2 }
		m1 := c.Join(testcluster.Alone, otherRing)
		m2 := c.Join(seed(m1), otherRing)
		c.Settle(m1, m2)
		rc = rc.at(m1)
		rc.at(m2).ok("restore", second)
		w.check(rc.exported("load"), from, to)
		if got := rc.exported("carts"); got["anna"] != "eggs,milk" || got["berta"] != "bread" {
			t.Errorf("carts are %v", got)
		}
		rc.ok("kv", "put", "-b", "carts", "berta", "rolls", "--context", read.Context)
		if got := rc.at(m2).ok("kv", "get", "-b", "carts", "berta"); got != "rolls" {
			t.Errorf("with the context of a read before the backup: %q", got)
		}
		rc.exits(base.ExitRefused, "--merge", "restore", second)
		rc.ok("restore", third, "--merge")
		rc.ok("restore", third, "--verify")
	})
}

// openRecords are all records of the kv service in the backup in dir.
func openRecords(t *testing.T, dir string) map[string]string {
	t.Helper()
	chain, err := backup.OpenChain(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for p := range chain.Newest().Partitions {
		err := chain.Records("kv", p, func() error { return nil }, func(it *wire.Item) error {
			all[string(it.Key)] = fmt.Sprint(it.Stamp, string(it.Value))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// inBucket are the values of a bucket among records as openRecords has them.
func inBucket(records map[string]string, bucket string) map[string]string {
	got := map[string]string{}
	for key, v := range records {
		if rest, ok := strings.CutPrefix(key, string(rune(len(bucket)))+bucket); ok {
			_, value, _ := strings.Cut(v, "\x00") // an envelope
			got[rest] = value
		}
	}
	return got
}

// Kill -9 in the middle of a backup leaves nothing that restore takes for one.
func TestKillDuringBackup(t *testing.T) {
	testenv.Slow(t)
	f := &fakeCluster{}
	api := newFakeAPI(f)
	defer api.Close()
	reached, release := make(chan struct{}), make(chan struct{})
	var once sync.Once
	front := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/backup/kv/40" {
			once.Do(func() { close(reached) })
			<-release
			return
		}
		api.Config.Handler.ServeHTTP(rw, r)
	}))
	defer front.Close()
	defer close(release)
	dir := filepath.Join(t.TempDir(), "b")
	cmd := exec.Command("ringcore", "backup", dir, "--endpoint", front.URL)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	<-reached
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	left, err := filepath.Glob(dir + "*")
	if err != nil || len(left) != 1 || left[0] == dir {
		t.Fatalf("left: %v, %v", left, err)
	}
	for _, name := range append(left, dir) {
		var errOut bytes.Buffer
		code := runWith(t.Context(), []string{"restore", name, "--endpoint", api.URL}, base.Streams{Out: io.Discard, Err: &errOut}, os.Getenv)
		if code != base.ExitFailed || !strings.Contains(errOut.String(), "no whole backup") || !strings.Contains(errOut.String(), "hint:") {
			t.Errorf("restore %s: exit %d, %s", name, code, errOut.String())
		}
	}
}
