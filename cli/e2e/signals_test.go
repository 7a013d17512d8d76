//go:build unix

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testcluster"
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

// fullPipe returns a pipe whose reader stands still, and which has no room left.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	if err := w.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, _ := w.Write(make([]byte, 4<<20)); n == 0 || n == 4<<20 {
		t.Fatalf("the pipe has taken %d bytes", n)
	}
	return w
}

// launchUnread runs a command whose standard output and standard error both block.
func launchUnread(t *testing.T, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: args[0], spawn: func(cmd *exec.Cmd) error {
		cmd.Stdout = fullPipe(t)
		cmd.Stderr = fullPipe(t)
		return cmd.Start()
	}}
	p.launch(exec.Command("ringcore", args...))
	t.Cleanup(p.kill)
	return p
}

func TestNodeWhoseOutputBlocksServesAndStops(t *testing.T) {
	testenv.Slow(t)
	for command, flags := range map[string]string{"start": "--addr=127.0.0.1:%d", "dev": "--base-port=%d"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			port := freePorts(t, 4)
			args := []string{command, "--data-dir", t.TempDir(), fmt.Sprintf(flags, port)}
			if command == "dev" {
				args = append(args, "--nodes=1")
			}
			p := launchUnread(t, args...)
			testcluster.Eventually(t, "the node serves", func() error {
				answer, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/v1/kv/default/absent", port+2))
				if err != nil {
					return err
				}
				defer answer.Body.Close()
				if answer.StatusCode != http.StatusNotFound {
					return fmt.Errorf("status %d", answer.StatusCode)
				}
				return nil
			})
			p.stop()
		})
	}
	t.Run("a start that fails", func(t *testing.T) {
		t.Parallel()
		launchUnread(t, "start", "--data-dir", os.DevNull, "--addr", freeAddr(t)).awaitExit(1)
	})
}
