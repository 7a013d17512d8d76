package e2e

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestSoakListings is part of make soak NAME=s3. rclone lists files by their age, and SeaweedFS by their names.
func TestSoakListings(t *testing.T) {
	weed := testenv.Program(t, "weed", "make soak NAME=s3")
	rclone := testenv.Program(t, "rclone", "make soak NAME=s3")
	t.Run("seaweedfs", func(t *testing.T) { listAndRestore(t, startSeaweed(t, weed)) })
	t.Run("rclone", func(t *testing.T) { listAndRestore(t, startRclone(t, rclone)) })
}

// startRclone is as startSeaweed.
func startRclone(t *testing.T, rclone string) *s3.Client {
	port := freePorts(t, 1)
	startCommand(t, "rclone", exec.Command(rclone, "serve", "s3", t.TempDir(),
		"--addr", fmt.Sprint("127.0.0.1:", port), "--auth-key", "writer,secret", "--config", os.DevNull, "--cache-dir", t.TempDir()))
	return useS3(t, port)
}

// listAndRestore reads two backups, and an archive of 60 segments or more. That is a copy: rclone ignores
// If-None-Match, so no archiver writes to it.
func listAndRestore(t *testing.T, api *s3.Client) {
	from := startProcess(t, "from", "--partitions", "8", "--log-level", "warn")
	dir := filepath.Join(t.TempDir(), "archive")
	archiver := from.background("backup", dir, "--follow", "--every", "100ms")
	keys := 0
	until(t, "the archive has 60 segments", func() error {
		keys++
		from.ok("kv", "put", fmt.Sprint("k", keys), "v")
		if segments, _ := filepath.Glob(dir + "/log/*/*.seg"); len(segments) < 60 {
			return fmt.Errorf("%d segments", len(segments))
		}
		return nil
	})
	from.ok("backup", "s3://backups/plain/sunday")
	from.ok("backup", "s3://backups/plain/monday", "--base", "s3://backups/plain/sunday")
	want := exportOf(from, "default")
	from.ok("standby", "demote") // it returns when the archive is complete
	archiver.kill()
	uploadShuffled(t, api, store.Dir(dir), "shop/")

	restores := func(t *testing.T, url string, rows ...string) {
		list := startCommand(t, "restore --list", exec.Command("ringcore", "restore", url, "--list"))
		list.awaitExit(0)
		for _, row := range rows {
			if said := list.log.Tail(4000); strings.Count(said, row+" ") != 1 {
				t.Errorf("%s is not listed once:\n%s", row, said)
			}
		}
		to := startProcess(t, "to", "--partitions", "8", "--log-level", "warn")
		to.ok("restore", rows[0])
		if got := exportOf(to, "default"); !maps.Equal(got, want) {
			t.Errorf("%d of %d keys are restored", len(got), len(want))
		}
	}
	t.Run("backups", func(t *testing.T) {
		restores(t, "s3://backups/plain", "s3://backups/plain/monday", "s3://backups/plain/sunday")
	})
	t.Run("archive", func(t *testing.T) { restores(t, "s3://backups/shop", "s3://backups/shop") })
	t.Run("standby", func(t *testing.T) {
		standby := startProcess(t, "standby", "--partitions", "8", "--log-level", "warn")
		standby.background("standby", "follow", "s3://backups/shop")
		segments, _ := filepath.Glob(dir + "/log/*/*.seg")
		until(t, "the standby has the last segment", func() error {
			if view := standbyOf(standby); view.Applied.Number != uint64(len(segments)) {
				return fmt.Errorf("%+v", view)
			}
			return nil
		})
	})
}

// uploadShuffled copies a folder into the bucket "backups", in a random order.
func uploadShuffled(t *testing.T, api *s3.Client, from store.Folder, prefix string) {
	var files []store.File
	random := testenv.Rand(t)
	for file, err := range from.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		files = slices.Insert(files, random.IntN(len(files)+1), file)
	}
	for _, file := range files {
		content, err := from.ReadFile(t.Context(), file.Name, int(file.Size))
		if err == nil {
			_, err = api.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("backups"), Key: aws.String(prefix + file.Name), Body: bytes.NewReader(content)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
