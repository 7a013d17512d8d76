package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// outcome is what one run of the command line left behind.
type outcome struct {
	code        int
	stdout, err string
}

// runCLI runs the command line in this process, with env as its environment.
func runCLI(ctx context.Context, env map[string]string, args ...string) outcome {
	var out, errs bytes.Buffer
	code := runWith(ctx, args, base.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, func(name string) string { return env[name] })
	return outcome{code, out.String(), errs.String()}
}

// handle starts a server for one test.
func handle(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return srv.URL
}

// hang answers nothing before the client has gone, which a server notices only
// once it has read the body.
func hang(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

// hangUp closes the connection instead of answering.
func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// mock starts a server on a simulated machine, and returns its address.
func (rc operator) mock(h http.HandlerFunc) string {
	rc.t.Helper()
	m := rc.c.World().NewMachine("mock")
	ln, err := m.Start().Listen(rc.t.Context(), m.Addr(7402))
	rc.c.Must(err)
	srv := &httptest.Server{Listener: ln, Config: &http.Server{Handler: h}}
	srv.Start()
	rc.t.Cleanup(srv.Close)
	return srv.URL
}

func TestTimeout(t *testing.T) {
	simulate(t, 0, node.Config{}, func(_ *testing.T, _ *testcluster.Cluster, rc operator) {
		rc.endpoint = rc.mock(hang)
		rc.exits(base.ExitTimeout, "within 50ms", "ping", "--timeout", "50ms")
		rc.exits(base.ExitTimeout, "hint: it may still happen", "kv", "put", "k", "v", "--timeout", "50ms")
	})
}

// The port for nodes and clients instead of the one for HTTP: the node hangs up.
func TestWrongPort(t *testing.T) {
	got := runCLI(t.Context(), nil, "kv", "get", "k", "--endpoint", handle(t, hangUp))
	if got.code != base.ExitUnreachable || !strings.Contains(got.err, "the port of its --addr + 2") {
		t.Errorf("%+v", got)
	}
}

func TestInterrupt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	url := handle(t, func(w http.ResponseWriter, r *http.Request) { cancel(); hang(w, r) })
	if got := runCLI(ctx, nil, "ping", "--endpoint", url); got.code != base.ExitInterrupted {
		t.Errorf("%+v", got)
	}
}

// A read goes to the next endpoint; a write, which may have happened, does not.
func TestBrokenConnection(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		c.Put("k", "v")
		for _, broken := range []http.HandlerFunc{hang, hangUp} {
			both := rc.mock(broken) + "," + rc.addr()
			if got := rc.ok("kv", "get", "k", "--timeout", "5s", "--endpoint", both); got != "v" {
				t.Errorf("k is %q", got)
			}
			rc.exits(base.ExitTimeout, "", "kv", "put", "k", "w", "--endpoint", both)
			c.WantGet("k", "v")
		}
	})
}

// TestStoppingNode: one that says that it is stopping has not run the request.
func TestStoppingNode(t *testing.T) {
	stopping := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(`{"code":"shutting_down","detail":"shutting_down"}`))
	})
	good := handle(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	got := runCLI(t.Context(), map[string]string{"RINGCORE_ENDPOINT": stopping + "," + good}, "kv", "put", "k", "v")
	if got.code != base.ExitOK || got.stdout != "ok\n" {
		t.Errorf("%+v", got)
	}
	if got := runCLI(t.Context(), nil, "kv", "put", "k", "v", "--endpoint", stopping); got.code != base.ExitUnreachable {
		t.Errorf("alone: %+v", got)
	}
}

// interrupts is an input at whose end somebody presses Ctrl-C.
type interrupts struct{ cancel context.CancelFunc }

func (i interrupts) Read([]byte) (int, error) { i.cancel(); return 0, io.EOF }

// What was interrupted has not succeeded, though it has come to an end.
func TestInterruptedInput(t *testing.T) {
	good := handle(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	for _, args := range [][]string{{"kv", "import"}, {"kv", "put", "k", "-"}} {
		ctx, cancel := context.WithCancel(t.Context())
		var out, errs bytes.Buffer
		code := runWith(ctx, append(args, "--endpoint", good), base.Streams{In: interrupts{cancel}, Out: &out, Err: &errs}, func(string) string { return "" })
		if code != base.ExitInterrupted {
			t.Errorf("%v: exit %d, %s%s", args, code, out.String(), errs.String())
		}
	}
}

func TestNotRingcore(t *testing.T) {
	url := handle(t, http.NotFound)
	got := runCLI(t.Context(), nil, "kv", "get", "k", "--endpoint", url)
	if got.code != base.ExitFailed || !strings.Contains(got.err, "404") || !strings.Contains(got.err, "hint: is that endpoint") {
		t.Errorf("%+v", got)
	}
	page := handle(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) })
	if got := runCLI(t.Context(), nil, "ring", "status", "--endpoint", page); got.code != base.ExitFailed {
		t.Errorf("%+v", got)
	}
}

// TestCutListing: a list without its last line is no list.
func TestCutListing(t *testing.T) {
	url := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"partition":1,"node":"n1","key":"k"}` + "\n"))
	})
	got := runCLI(t.Context(), nil, "kv", "keys", "--endpoint", url)
	if got.code == base.ExitOK || got.stdout != "" {
		t.Errorf("%+v", got)
	}
}

// A list that was not finished in time is a timeout, and says how to get all of it.
func TestListOutOfTime(t *testing.T) {
	url := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"partition":1,"node":"n1","key":"k"}` + "\n" +
			`{"complete":false,"missing":[2],"error":{"code":"deadline","detail":"deadline: 1 partitions were not listed to their end in time"}}` + "\n"))
	})
	got := runCLI(t.Context(), nil, "kv", "keys", "--endpoint", url)
	if got.code != base.ExitTimeout || !strings.Contains(got.stdout, "n1    k") || !strings.Contains(got.err, "in time\nhint: allow more time with --timeout") {
		t.Errorf("%+v", got)
	}
}

func TestWatchTransfersPrintsChangesUntilInterrupted(t *testing.T) {
	simulate(t, 0, node.Config{}, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		const view = `{"active":[],"waiting":4,"ended":[],"limits":{}}`
		ctx, interrupt := context.WithCancel(t.Context())
		var asked atomic.Int32
		rc.endpoint = rc.mock(func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) == 3 {
				interrupt()
				hang(w, r)
			}
			fmt.Fprint(w, view)
		})
		var out strings.Builder
		if code := rc.stream(ctx, &out, t.Output(), "transfers", "--watch", "-o", "json"); code != base.ExitOK || out.String() != view+"\n" {
			t.Errorf("exit %d, %q; want one line, because nothing changed", code, &out)
		}
	})
}

// runWith runs a command line in this process, and returns its exit code.
func runWith(ctx context.Context, args []string, s base.Streams, getenv func(string) string) int {
	return commands.Run(ctx, &base.App{Streams: s, Getenv: getenv}, args)
}
