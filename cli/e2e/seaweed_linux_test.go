package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
)

const seaweedUsers = `{"identities": [
 {"name": "writer", "credentials": [{"accessKey": "writer", "secretKey": "secret"}], "actions": ["Admin", "Read", "List", "Write"]},
 {"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "secret"}], "actions": ["Read", "List"]}]}`

// startSeaweed starts an S3 server with the bucket "backups", and points this process and its children to it alone.
func startSeaweed(t *testing.T, weed string) *s3.Client {
	dir, port := t.TempDir(), freePorts(t, 8)
	users := filepath.Join(dir, "users.json")
	if err := os.WriteFile(users, []byte(seaweedUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{
		"server", "-dir", dir, "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-master.telemetry=false", "-master.electionTimeout=1s",
		"-master.volumeSizeLimitMB=256", "-volume.max=64", "-s3", "-s3.config", users, "-s3.port.iceberg=0",
	}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, port+i), fmt.Sprintf("-%s.port.grpc=%d", part, port+4+i))
	}
	cmd := exec.Command(weed, args...)
	cmd.Dir = dir
	startCommand(t, "weed", cmd)
	return useS3(t, port)
}

// useS3 points this process and its children to the S3 server at a port of loopback alone. It returns when that
// stores objects in the bucket "backups".
func useS3(t *testing.T, port int) *s3.Client {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": fmt.Sprint("http://127.0.0.1:", port), "AWS_ACCESS_KEY_ID": "writer", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	cfg, err := config.LoadDefaultConfig(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	api, bucket, key := s3.NewFromConfig(cfg, func(o *s3.Options) { o.UsePathStyle = true }), "backups", "ready"
	until(t, "the S3 server stores an object", func() error {
		_, _ = api.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket}) // the put tells
		_, err := api.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(strings.Repeat("x", 1<<16))})
		return err
	})
	return api
}

// startCommand runs a program that is no node until the test ends. A failed test shows its last words.
func startCommand(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, name: name}
	cmd.Stdout = &p.log
	p.launch(cmd)
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s said:\n%s", name, p.log.Tail(1500))
		}
	})
	return p
}

// background starts a command against p.
func (p *process) background(args ...string) *process {
	p.t.Helper()
	return startCommand(p.t, args[0]+" at "+p.name, exec.Command("ringcore", append(args, "--endpoint", p.http)...))
}

// fails runs a command that must end with that code, say why, and give a hint.
func (p *process) fails(want int, why string, args ...string) {
	p.t.Helper()
	_, said, code := p.ringcore(args...)
	if code != want || !strings.Contains(said, why) || !strings.Contains(said, "hint:") {
		p.t.Errorf("%s: exit %d, want %d and %q: %s", strings.Join(args, " "), code, want, why, said)
	}
	p.t.Logf("%s", said)
}

// backupsInS3 restores an encrypted chain whose files take several parts each, and meets the server's refusals.
func backupsInS3(t *testing.T) {
	from, key := startBenchNode(t, "--partitions", "8"), newKeyFile(t)
	defer from.disconnect()
	fill := func(n int) {
		_, err := from.each(t.Context(), n, func(ctx context.Context, c *client.Client, i int) error {
			value := make([]byte, 100_000)
			rand.Read(value)
			return c.Put(ctx, benchBucket, benchKey(i), value, client.WriteOptions{})
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	const full, next = "s3://backups/plain/sunday", "s3://backups/plain/monday"
	fill(800)
	t.Log(from.node.ok("backup", full, "--key-file", key))
	fill(10)
	t.Log(from.node.ok("backup", next, "--base", full, "--key-file", key))
	t.Log(from.node.ok("restore", "s3://backups/plain", "--list", "--key-file", key))

	to := startProcess(t, "to", "--partitions", "16", "--log-level", "warn")
	to.fails(base.ExitFailed, "no key was given", "restore", next)
	to.fails(base.ExitFailed, "another key", "restore", next, "--key-file", newKeyFile(t))
	to.fails(base.ExitFailed, "NoSuchBucket", "backup", "s3://missing/x", "--follow")
	to.fails(base.ExitFailed, "not empty", "backup", full, "--follow")
	t.Setenv("AWS_ACCESS_KEY_ID", "reader")
	to.fails(base.ExitFailed, "AccessDenied", "backup", "s3://backups/denied")
	to.fails(base.ExitFailed, "AccessDenied", "backup", "s3://backups/denied", "--follow")
	t.Log(to.ok("restore", next, "--key-file", key))
	want, got := exportOf(from.node, benchBucket), exportOf(to, benchBucket)
	for key, value := range want {
		if got[key] != value {
			t.Fatalf("%s differs", key)
		}
	}
	if len(got) != 800 {
		t.Errorf("%d keys are restored", len(got))
	}
}
