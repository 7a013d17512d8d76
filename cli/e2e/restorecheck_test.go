package e2e

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// suffixed stores a record beside its key, and is no Placer.
type suffixed struct{}

func (suffixed) Command(tx *ringcore.Tx, body []byte) ([]byte, error) {
	tx.Put(fmt.Appendf(nil, "%s/more", tx.Key()), body)
	return nil, nil
}

func TestHopelessRestoreWritesNothing(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "b")
		c.Fill(64, "v")
		c.RESP(c.Node(0)).Want("1", "HSET", "hash", "f", "v")
		for k := range 64 {
			_, err := c.Node(0).Command(t.Context(), "suffixed", ringcore.Call{Key: fmt.Append(nil, k)})
			c.Must(err)
		}
		rc.ok("backup", dir)

		// In both, the restore without --merge at the end shows that the cluster is still empty.
		quorum := rc.at(c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Buckets = "quorum" }))
		_, refusal, code := quorum.run("restore", dir, "--endpoint", quorum.endpoint)
		if code != base.ExitRefused || strings.Contains(refusal, "older versions") || !strings.Contains(refusal, "exact bucket") {
			t.Errorf("exit %d, or the refusal names another cause: %s", code, refusal)
		}
		rc.paste(refusal, "bucket set")
		quorum.ok("restore", dir)

		larger := rc.at(c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = 16 }))
		larger.exits(base.ExitRefused, "8 partitions", "restore", dir)
		larger.ok("restore", dir, "--service", "kv")
	}, testcluster.Services(testcluster.Service("suffixed", 1, suffixed{})))
}

func TestBackupOfAnOlderCommandIsNotCalledWhole(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		old, next := filepath.Join(t.TempDir(), "old"), filepath.Join(t.TempDir(), "next")
		rc.ok("kv", "put", "k", "v")
		rc.ok("backup", old)
		replace := func(name, from, to string) (before, after string) {
			b, err := os.ReadFile(filepath.Join(old, name))
			c.Must(err)
			edited := bytes.Replace(b, []byte(from), []byte(to), 1)
			c.Must(os.WriteFile(filepath.Join(old, name), edited, 0o600))
			return fmt.Sprintf("%x", sha256.Sum256(b)), fmt.Sprintf("%x", sha256.Sum256(edited))
		}
		before, after := replace("manifest.json", `"whole": true,`, "") // an older command does not know the field
		replace("SHA256SUMS", before, after)
		rc.ok("backup", next, "--base", old)

		for _, flags := range []string{"--verify", "--verify -o json", "--list", "--merge"} {
			for dir, torn := range map[string]bool{old: true, next: false} {
				out, said, code := rc.run(append([]string{"restore", dir}, strings.Fields(flags)...)...)
				if code != base.ExitOK || strings.Contains(said, "a part of a transaction") != torn || flags == "--verify" && strings.Contains(out, "may be torn") != torn {
					t.Errorf("restore %s %s ends with %d:\n%s%s", filepath.Base(dir), flags, code, said, out)
				}
			}
		}
	})
}

func TestOneServiceOfAnArchiveNeedsNoOther(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		stop := rc.archiving(dir)
		for _, value := range []string{"1", "2"} { // versions, which only the service can merge
			rc.ok("kv", "put", "k", value)
			_, err := c.Node(0).Command(t.Context(), "suffixed", ringcore.Call{Key: []byte("k"), Body: []byte(value)})
			c.Must(err)
			time.Sleep(3 * time.Second)
		}
		stop()
		plain := rc.at(c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Services = nil }))
		plain.exits(base.ExitRefused, "choose others with --service", "restore", dir, "--merge")
		plain.exits(base.ExitRefused, "choose others with --service", "restore", dir)
		plain.ok("restore", dir, "--service", "kv")
		plain.wantBucket("default", map[string]string{"k": "2"})
	}, testcluster.Services(testcluster.Service("suffixed", 1, suffixed{})))
}

// An empty file is what a crash of the machine, or a broken copy, tends to leave.
func TestEmptyEncryptedFileIsDamageNotAWrongKey(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir, backup, key := filepath.Join(t.TempDir(), "archive"), filepath.Join(t.TempDir(), "b"), newKeyFile(t)
		stop := rc.archiving(dir, "--key-file", key)
		for _, value := range []string{"1", "2"} {
			time.Sleep(3500 * time.Millisecond)
			rc.ok("kv", "put", "k", value)
		}
		time.Sleep(3 * time.Second)
		stop()
		segments, _ := filepath.Glob(filepath.Join(dir, "log", "*", "*"))
		c.Must(os.Truncate(segments[len(segments)-2], 0))
		other := rc.newCluster(8)
		_, refusal, _ := other.run("restore", dir, "--key-file", key)
		c.Must(testcluster.Mentions(refusal, "the archive is damaged"))
		other.ok(strings.Fields(recommended(refusal, "restore"))[1:]...)
		other.wantBucket("default", map[string]string{"k": "1"})

		rc.ok("backup", backup, "--key-file", key)
		c.Must(os.Truncate(filepath.Join(backup, "kv", "trees.zst"), 0))
		rc.exits(base.ExitFailed, "the backup is damaged", "restore", backup, "--verify", "--key-file", key)
	})
}
