//go:build unix

package launch

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// shell starts a script. Its standard input stays open, so that `read` blocks.
func shell(t *testing.T, script string, o Options) *Process {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	p, err := Start(cmd, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func TestReadyLineAndStop(t *testing.T) {
	for prefix, want := range map[string]string{"": "a:1", "ready cluster": "b:2"} {
		p := shell(t, "echo hello; echo ready http=a:1; echo ready cluster http=b:2; read x", Options{Ready: prefix})
		if err := p.AwaitReadyWithin(time.Minute); err != nil {
			t.Fatal(err)
		}
		if got := p.Field("http"); got != want {
			t.Errorf("with prefix %q, http is %q, want %q", prefix, got, want)
		}
		if err := p.Stop(syscall.SIGTERM); err == nil || !strings.Contains(err.Error(), "terminated") {
			t.Errorf("Stop: %v, want the signal", err)
		}
	}
}

func TestMuchOutputDoesNotBlock(t *testing.T) {
	p := shell(t, "echo ready; printf %1000000s x", Options{})
	<-p.Exited()
	if err := errors.Join(p.AwaitReady(t.Context()), p.Stop(syscall.SIGTERM)); err != nil {
		t.Error(err)
	}
}

func TestFailedStartQuotesLogOfAllRuns(t *testing.T) {
	for _, log := range []*Log{{}, {Path: filepath.Join(t.TempDir(), "log")}} {
		<-shell(t, "echo first >&2", Options{Log: log}).Exited()
		err := shell(t, "echo second >&2; exit 3", Options{Log: log}).AwaitReady(t.Context())
		if err == nil || !strings.HasSuffix(err.Error(), "exit status 3\nfirst\nsecond\n") {
			t.Errorf("with path %q: %v", log.Path, err)
		}
	}
}

func TestNeverReady(t *testing.T) {
	if err := shell(t, "read x", Options{}).AwaitReadyWithin(0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want a timeout", err)
	}
}
