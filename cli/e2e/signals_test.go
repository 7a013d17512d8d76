//go:build unix

package e2e

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A node goes on when nobody reads its log any more, and after the signals that are meant for
// other programs. The next SIGTERM ends it in order.
func TestNodeOutlivesReaderAndSignals(t *testing.T) {
	testenv.Slow(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, name: "n1", args: []string{"--name", "n1", "--data-dir", filepath.Join(t.TempDir(), "n1")}}
	p.spawn = func(cmd *exec.Cmd) error {
		cmd.Stderr = w
		return cmd.Start()
	}
	p.start("--addr", freeAddr(t), "--log-level", "debug")
	t.Cleanup(p.kill)
	_ = w.Close()
	read := make(chan struct{})
	go func() { defer close(read); _, _ = io.Copy(io.Discard, r) }()
	p.awaitReady()
	_ = r.Close()
	<-read
	for _, s := range []syscall.Signal{syscall.SIGUSR1, syscall.SIGHUP, syscall.SIGUSR2, syscall.SIGPIPE} {
		if err := p.proc.Signal(s); err != nil {
			t.Fatal(err)
		}
		p.ok("kv", "put", "after", s.String())
		if got := p.ok("kv", "get", "after"); got != s.String() {
			t.Errorf("after %v: %q", s, got)
		}
	}
	p.stop()
}
