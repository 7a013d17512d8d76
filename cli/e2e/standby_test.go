package e2e

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// following runs standby follow until stop, which returns its log.
func (rc operator) following(dir string) (stop func() string) {
	ctx, cancel := context.WithCancel(rc.t.Context())
	var said strings.Builder
	code := make(chan int, 1)
	go func() { code <- rc.stream(ctx, io.Discard, &said, "standby", "follow", dir) }()
	return func() string {
		if cancel(); <-code != base.ExitOK {
			rc.t.Errorf("the importer has failed:\n%s", &said)
		}
		return said.String()
	}
}

// The drill, with an archiver at the second site that is started before its importer.
func TestStandbyCommands(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, a operator) {
		dir, b := filepath.Join(t.TempDir(), "archive"), a.newCluster(8)
		stopArchiver := a.archiving(dir, "--keep", "7d", "--base-every", "1d12h")
		defer stopArchiver()
		time.Sleep(time.Second) // the archive belongs to whoever writes first
		defer b.archiving(dir)()
		time.Sleep(5 * time.Second)
		stopImporter := b.following(dir)
		a.ok("kv", "put", "k", "a")
		time.Sleep(10 * time.Second)
		c.Must(testcluster.Mentions(b.ok("standby", "status"), "up to date"))
		c.Must(testcluster.Mentions(a.ok("standby", "promote"), "a primary already"))

		stopArchiver()
		stopImporter()
		_, said, code := b.run("standby", "promote", "--stopped", "--accept-loss")
		if code != base.ExitOK || !strings.Contains(said, "is lost") || strings.Contains(said, "WARN") {
			t.Errorf("promote ends with %d, and says: %s", code, said)
		}
		b.ok("kv", "put", "k", "b")
		time.Sleep(5 * time.Second)
		restored := a.newCluster(8)
		restored.ok("restore", dir)
		restored.wantBucket("default", map[string]string{"k": "b"})
		if _, said, code := restored.run("standby", "follow", dir); code != base.ExitRefused || !strings.Contains(said, "hint: keep this cluster's data") {
			t.Errorf("the importer of a used cluster ends with %d, and says: %s", code, said)
		}
	})
}

// The primary knows that its archive was longer, so it does not restore less without being told to.
func TestRestoreIntoThePrimaryMissesNoSegments(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		stop := rc.archiving(dir)
		for _, value := range []string{"1", "2"} {
			rc.ok("kv", "put", "k", value)
			time.Sleep(5500 * time.Millisecond)
		}
		stop()
		segments, _ := filepath.Glob(filepath.Join(dir, "log", "*", "*"))
		for _, name := range segments[len(segments)-2:] {
			c.Must(os.Remove(name))
		}
		_, refusal, _ := rc.run("restore", dir, "--merge")
		c.Must(testcluster.Mentions(refusal, "newest segments are missing"))
		rc.wantBucket("default", map[string]string{"k": "2"})
		rc.ok(append(strings.Fields(recommended(refusal, "restore"))[1:], "--merge")...)
		rc.wantBucket("default", map[string]string{"k": "1"})
	})
}
