package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ringcore/ringcore/cli/internal/backups"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata"
)

var oneSmallNode = node.Config{Partitions: 8, Storage: "memory"}

func (rc operator) wantMetrics(lines ...string) {
	rc.t.Helper()
	_, text := rc.http("GET", "/metrics", "")
	rc.c.Must(testcluster.Mentions(text, lines...))
}

func TestLostBaseIsSeenAndReplaced(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		rc.ok("kv", "put", "k", "v")
		stop := rc.archiving(dir)
		time.Sleep(4 * time.Second)
		stop()
		bases := filepath.Join(dir, "base")
		c.Must(os.RemoveAll(bases))
		if listed := rc.exits(base.ExitFailed, "cannot be restored", "restore", dir, "--list"); strings.Contains(listed, dir) {
			t.Errorf("it lists %s", listed)
		}

		defer rc.archiving(dir)()
		rc.awaitOutput(`"unrestorable":\s*"a new base`, "standby", "status", "-o", "json")
		c.Must(testcluster.Mentions(rc.exits(base.ExitUnhealthy, "", "check"), "warning", "cannot be restored"))
		rc.wantMetrics("ringcore_archive_unrestorable 1")
		time.Sleep(5 * time.Second)
		c.Must(testcluster.Mentions(rc.ok("check"), "ok", "has a gap"))
		rc.wantMetrics("ringcore_archive_unrestorable 0", "ringcore_archive_gap 1")
		rc.exits(base.ExitOK, "are lost", "restore", dir, "--verify")
		to := rc.newCluster(8)
		to.ok("restore", dir)
		to.wantBucket("default", map[string]string{"k": "v"})
	})
}

func TestMomentInAGapIsRefused(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		putAndWait := func(key string) (after string) {
			rc.ok("kv", "put", key, "v")
			time.Sleep(4 * time.Second)
			return time.Now().Format(time.RFC3339Nano)
		}
		stop := rc.archiving(dir)
		time.Sleep(4 * time.Second)
		putAndWait("before")
		stop()
		inGap := putAndWait("during")
		time.Sleep(2 * time.Second)
		stop = rc.archiving(dir)
		idle := putAndWait("after")
		time.Sleep(6 * time.Second)
		putAndWait("last")
		stop()
		time.Sleep(40 * time.Second)

		to := rc.newCluster(8)
		to.exits(base.ExitFailed, "lies in a gap", "restore", dir, "--at", inGap)
		to.exits(base.ExitFailed, "the archive ends", "restore", dir, "--at", "1s ago")
		to.exits(base.ExitFailed, "lies in a gap", "restore", dir, "--at", inGap, "--verify")
		var rows []backups.Restorable
		rc.json(&rows, "restore", dir, "--list")
		if len(rows) != 2 || rows[0].Records != 1 || rows[1].Records != 4 {
			t.Errorf("it lists %+v", rows)
		}
		_, refusal, _ := to.run("restore", dir, "--at", inGap)
		for _, at := range regexp.MustCompile(`--at ([^ ,;]+)`).FindAllStringSubmatch(refusal, -1) {
			to.ok("restore", dir, "--at", at[1], "--verify")
		}
		to.ok("restore", dir, "--at", idle)
		to.wantBucket("default", map[string]string{"before": "v", "during": "v", "after": "v"})
	})
}

func TestLateArchiveShowsUntilItIsEnded(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		dir := filepath.Join(t.TempDir(), "archive")
		stop := rc.archiving(dir)
		time.Sleep(5 * time.Second)
		rc.ok("check")
		stop()
		time.Sleep(65 * time.Second)
		c.Must(testcluster.Mentions(rc.exits(base.ExitUnhealthy, "", "check"), "the archive is 1m", "behind"))

		parts := c.Node(0).Parts()
		old := metadata.Archive{ID: parts.Archived().ID + "2", Stored: time.Now().Add(-metadata.ArchivePatience)}
		c.Must(parts.Meta.Propose(t.Context(), metadata.BeginArchive(old)))
		time.Sleep(5 * time.Second)
		rc.wantMetrics("ringcore_archive_lag_seconds 864")
		rc.paste(rc.exits(base.ExitUnhealthy, "", "cluster", "status", "--endpoint", rc.addr()), "backup")
		rc.ok("check")
	})
}

func TestSlowPaceIsNotLate(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		defer rc.archiving(filepath.Join(t.TempDir(), "archive"), "--every", "50s")()
		time.Sleep(195 * time.Second) // the cluster knows of the round at 100 s
		rc.ok("check")
	})
}

// keyFile writes secret keys into a new file.
func keyFile(t *testing.T, secrets ...string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(name, []byte(strings.Join(secrets, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func classicKey(c *testcluster.Cluster) (secret, public string) {
	id, err := age.GenerateX25519Identity()
	c.Must(err)
	return id.String(), id.Recipient().String()
}

// A supervisor starts the archiver again and again.
func TestArchiverThatCannotStartShows(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		postQuantum, err := age.GenerateHybridIdentity()
		c.Must(err)
		_, classic := classicKey(c)
		dir, key := filepath.Join(t.TempDir(), "archive"), keyFile(t, postQuantum.String())
		rc.exits(base.ExitUsage, "post-quantum", "backup", dir, "--key-file", key, "--recipient", classic)
		c.AwaitHealthy()
		for range 2 {
			rc.ok("check")
			rc.exits(base.ExitUsage, "post-quantum", "backup", dir, "--follow", "--key-file", key, "--recipient", classic)
			time.Sleep(61 * time.Second)
		}
		c.Must(testcluster.Mentions(rc.exits(base.ExitUnhealthy, "", "cluster", "status"), "has stored nothing", "post-quantum"))
		rc.wantMetrics("ringcore_archive_lag_seconds 61", "ringcore_archive_unrestorable 1")
		defer rc.archiving(dir, "--key-file", key)()
		time.Sleep(5 * time.Second)
		rc.ok("check")
	})
}

// Neither the promotion nor the second site's archiver is told of the recipient.
func TestRecipientOutlastsASwitchOver(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, a operator) {
		site, _ := classicKey(c)
		safe, public := classicKey(c)
		dir, key, b := filepath.Join(t.TempDir(), "archive"), keyFile(t, site), a.newCluster(8)
		defer a.archiving(dir, "--key-file", key, "--recipient", public)()
		time.Sleep(3 * time.Second)
		followed := make(chan error)
		go func() { followed <- b.try("standby", "follow", dir, "--key-file", key) }()
		time.Sleep(3 * time.Second)
		a.ok("standby", "demote")
		b.ok("standby", "promote", "--key-file", key)
		c.Must(<-followed)
		defer b.archiving(dir, "--key-file", key)()
		b.ok("kv", "put", "k", "v")
		time.Sleep(3 * time.Second)
		to := a.newCluster(8)
		to.ok("restore", dir, "--key-file", keyFile(t, safe))
		to.wantBucket("default", map[string]string{"k": "v"})
	})
}

func TestKeyThatLeavesTheFileReadsNoMore(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		oldSecret, _ := classicKey(c)
		newSecret, _ := classicKey(c)
		dir := filepath.Join(t.TempDir(), "archive")
		for _, secrets := range [][]string{{oldSecret, newSecret}, {newSecret}} {
			stop := rc.archiving(dir, "--key-file", keyFile(t, secrets...))
			time.Sleep(3 * time.Second)
			stop()
		}
		rc.exits(base.ExitFailed, "another key", "restore", dir, "--key-file", keyFile(t, oldSecret))
	})
}

func TestBackupsSayWhatCannotBeRestored(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		secret, _ := classicKey(c)
		_, added := classicKey(c)
		key, full, next := keyFile(t, secret), filepath.Join(t.TempDir(), "full"), filepath.Join(t.TempDir(), "next")
		rc.ok("kv", "put", "k", "v")
		rc.ok("backup", full, "--key-file", key)
		rc.exits(base.ExitOK, added+" cannot restore this backup", "backup", next, "--base", full, "--key-file", key, "--recipient", added)
		rc.ok("restore", next, "--list", "--key-file", key)
		c.Must(os.RemoveAll(filepath.Join(full, "kv")))
		rc.exits(base.ExitFailed, "does not exist", "restore", next, "--list", "--key-file", key)
	})
}

func TestKeyIsRotated(t *testing.T) {
	simulate(t, 1, oneSmallNode, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		oldSecret, oldPublic := classicKey(c)
		newSecret, _ := classicKey(c)
		oldKey, newKey, both := keyFile(t, oldSecret), keyFile(t, newSecret), keyFile(t, oldSecret, newSecret)
		dir := filepath.Join(t.TempDir(), "archive")
		archive := func(value string, flags ...string) {
			defer rc.archiving(append(flags, dir)...)()
			time.Sleep(time.Second / 2)
			rc.ok("kv", "put", "k", value)
			time.Sleep(5 * time.Second)
		}
		archive("1", "--key-file", oldKey)
		archive("2", "--key-file", both)
		rc.ok("restore", dir, "--key-file", newKey, "--verify")
		archive("3", "--key-file", both, "--retire", oldPublic)
		archive("4", "--key-file", both) // it stays retired
		rc.exits(base.ExitFailed, "another key", "restore", dir, "--key-file", oldKey)
		archive("5", "--key-file", newKey)

		for key, want := range map[string]int{both: 2, newKey: 1, oldKey: 2} {
			var rows []json.RawMessage
			rc.json(&rows, "restore", dir, "--key-file", key, "--list")
			if len(rows) != want {
				t.Errorf("it lists %s, want %d rows", rows, want)
			}
		}
		to := rc.newCluster(8)
		to.ok("restore", dir, "--key-file", newKey)
		to.wantBucket("default", map[string]string{"k": "5"})
	})
}
