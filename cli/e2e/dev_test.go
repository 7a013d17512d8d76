package e2e

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/commands"
	"github.com/ringcore/ringcore/typed"
)

// devNode serves from the beginning, until a test stops it.
type devNode struct {
	cfg    ringcore.Config
	done   chan struct{}
	once   sync.Once
	err    error // written before done is closed
	closed func(name string)
}

func newDevNode(cfg ringcore.Config) *devNode {
	return &devNode{cfg: cfg, done: make(chan struct{}), closed: func(string) {}}
}

// stop ends the node as one that stops by itself.
func (n *devNode) stop(err error) {
	n.once.Do(func() {
		n.err = err
		close(n.done)
	})
}

func (n *devNode) Ready(context.Context) error       { return nil }
func (n *devNode) Done() <-chan struct{}             { return n.done }
func (n *devNode) Drain(context.Context, bool) error { return nil }
func (n *devNode) Err() error                        { return n.err }

func (n *devNode) Info() ringcore.Info {
	return ringcore.Info{Name: n.cfg.Name, ID: "00000000000000a1", Addr: n.cfg.Addr, HTTPAddr: "127.0.0.1:1", RESPAddr: ""}
}

func (n *devNode) Close() error {
	n.closed(n.cfg.Name)
	n.stop(nil)
	return nil
}

// devRun is dev running with fake nodes.
type devRun struct {
	app       *base.App
	out, errs *lines
	mu        sync.Mutex
	nodes     map[string]*devNode
	configs   map[string]ringcore.Config
	closed    []string
	failOpen  map[string]error
	logs      bool // nodes complain as real ones do
	code      chan int
}

// lines is a writer that tests wait on.
type lines struct {
	mu      sync.Mutex
	buf     bytes.Buffer
	changed chan struct{} // one place: something was written
}

func newLines() *lines { return &lines{changed: make(chan struct{}, 1)} }

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case l.changed <- struct{}{}:
	default:
	}
	return l.buf.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// wait returns when text has been written.
func (l *lines) wait(t *testing.T, text string) {
	t.Helper()
	timeout := time.After(10 * time.Second)
	for !strings.Contains(l.String(), text) {
		select {
		case <-l.changed:
		case <-timeout:
			t.Fatalf("no %q in\n%s", text, l.String())
		}
	}
}

func newDevRun() *devRun {
	d := &devRun{
		out: newLines(), errs: newLines(), nodes: map[string]*devNode{}, configs: map[string]ringcore.Config{},
		failOpen: map[string]error{}, code: make(chan int, 1),
	}
	d.app = &base.App{Streams: base.Streams{In: strings.NewReader(""), Out: d.out, Err: d.errs}, Getenv: func(string) string { return "" }, Open: d.open}
	return d
}

func (d *devRun) open(_ context.Context, cfg ringcore.Config) (base.RunningNode, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := slog.New(slog.DiscardHandler)
	if d.logs {
		log = cfg.Logger.With("node", cfg.Name)
	}
	if len(cfg.Join) > 0 && !strings.Contains(d.out.String(), "ready name=n1") {
		log.Warn("nobody to join")
	}
	cfg.Logger = nil
	d.configs[cfg.Name] = cfg
	if err := d.failOpen[cfg.Name]; err != nil {
		return nil, err
	}
	n := newDevNode(cfg)
	n.closed = func(name string) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.closed = append(d.closed, name)
		log.Warn("a peer is gone")
		log.Error("not closed cleanly")
	}
	d.nodes[cfg.Name] = n
	return n, nil
}

func (d *devRun) start(ctx context.Context, args ...string) {
	go func() { d.code <- commands.Run(ctx, d.app, append([]string{"dev"}, args...)) }()
}

func (d *devRun) node(name string) *devNode {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nodes[name]
}

func TestDev(t *testing.T) {
	d := newDevRun()
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	d.start(ctx, "--data-dir", dir, "--base-port", "8400")
	d.out.wait(t, "ready cluster nodes=3\n")
	for _, line := range []string{
		"ready name=n1 id=00000000000000a1 addr=127.0.0.1:8400 http=127.0.0.1:1 resp=off\n",
		"ready name=n3 id=00000000000000a1 addr=127.0.0.1:8420 http=127.0.0.1:1 resp=off\n",
	} {
		if !strings.Contains(d.out.String(), line) {
			t.Errorf("no %q in\n%s", line, d.out)
		}
	}
	want := map[string]ringcore.Config{}
	for i, name := range []string{"n1", "n2", "n3"} {
		want[name] = ringcore.Config{
			Name: name, Dir: filepath.Join(dir, name), Addr: []string{"127.0.0.1:8400", "127.0.0.1:8410", "127.0.0.1:8420"}[i],
			Join: [][]string{nil, {"127.0.0.1:8400"}, {"127.0.0.1:8400"}}[i], Partitions: 64, Replicas: 3, Storage: "disk", OneMachine: true,
		}
	}
	if diff := cmp.Diff(want, d.configs, cmpopts.IgnoreUnexported(ringcore.Config{})); diff != "" {
		t.Error(diff)
	}
	// A node that leaves stops; the others go on until the signal.
	d.node("n2").stop(nil)
	d.errs.wait(t, "n2 has left the cluster and is stopped")
	cancel()
	if code := <-d.code; code != base.ExitOK {
		t.Errorf("exit code %d: %s", code, d.errs)
	}
	if len(d.closed) != 3 {
		t.Errorf("closed %v, want all three once", d.closed)
	}
	d.errs.wait(t, "curl http://127.0.0.1:1/v1/kv/default/hello")
}

func TestDevLetsPagesCall(t *testing.T) {
	d := newDevRun()
	d.app.Getenv = func(name string) string {
		return map[string]string{"RINGCORE_HTTP_ORIGINS": "http://localhost:5173"}[name]
	}
	ctx, cancel := context.WithCancel(t.Context())
	d.start(ctx, "--data-dir", t.TempDir(), "--nodes", "1")
	d.out.wait(t, "ready cluster nodes=1\n")
	cancel()
	<-d.code
	if got := d.configs["n1"].HTTPOrigins; len(got) != 1 || got[0] != "http://localhost:5173" {
		t.Errorf("the origins are %q", got)
	}
}

func TestDevStartsAndStopsWithoutWarnings(t *testing.T) {
	d := newDevRun()
	d.logs = true
	ctx, cancel := context.WithCancel(t.Context())
	d.start(ctx, "--data-dir", t.TempDir())
	d.errs.wait(t, "Ctrl-C")
	cancel()
	<-d.code
	if said := d.errs.String(); strings.Contains(said, "WARN") || strings.Count(said, "ERROR") != 3 {
		t.Errorf("it logs:\n%s", said)
	}
}

func TestDevPointsToTheProgramsServices(t *testing.T) {
	d := newDevRun()
	d.app.Program.Config.Services = []ringcore.Service{{Name: "shop", New: func(ringcore.Partition) ringcore.Vnode { return typed.Methods{} }}}
	ctx, cancel := context.WithCancel(t.Context())
	d.start(ctx, "--data-dir", t.TempDir())
	d.errs.wait(t, "Ctrl-C")
	cancel()
	<-d.code
	for _, want := range []string{"ringcore service describe shop\n", "The console is at http://127.0.0.1:1/"} {
		if !strings.Contains(d.errs.String(), want) {
			t.Errorf("no %q in\n%s", want, d.errs)
		}
	}
}

func TestDevEndsWhenAllHaveLeft(t *testing.T) {
	d := newDevRun()
	d.start(t.Context(), "--data-dir", t.TempDir(), "--nodes", "2")
	d.out.wait(t, "ready cluster nodes=2\n")
	d.node("n1").stop(nil)
	d.node("n2").stop(nil)
	if code := <-d.code; code != base.ExitOK {
		t.Errorf("exit code %d: %s", code, d.errs)
	}
}

// TestDevNodeFails: one that breaks down is reported in the end; the others go on.
func TestDevNodeFails(t *testing.T) {
	d := newDevRun()
	ctx, cancel := context.WithCancel(t.Context())
	d.start(ctx, "--data-dir", t.TempDir())
	d.out.wait(t, "ready cluster nodes=3\n")
	d.node("n3").stop(errors.New("disk is gone"))
	d.errs.wait(t, "disk is gone")
	select {
	case <-d.node("n1").Done():
		t.Error("n1 was stopped too")
	default:
	}
	cancel()
	if code := <-d.code; code != base.ExitFailed {
		t.Errorf("exit code %d: %s", code, d.errs)
	}
}

// TestDevOpenFails: a cluster that does not start as a whole stops, with the reason.
func TestDevOpenFails(t *testing.T) {
	d := newDevRun()
	d.failOpen["n2"] = &os.SyscallError{Syscall: "bind", Err: syscall.EADDRINUSE}
	d.start(t.Context(), "--data-dir", t.TempDir())
	if code := <-d.code; code != base.ExitFailed || strings.Contains(d.out.String(), "ready cluster") {
		t.Errorf("exit code %d: %s", code, d.out)
	}
	for _, want := range []string{"address already in use", "hint: another process listens there"} {
		if !strings.Contains(d.errs.String(), want) {
			t.Errorf("no %q in\n%s", want, d.errs)
		}
	}
	if len(d.closed) != len(d.nodes) {
		t.Errorf("closed %v of %d nodes that were open", d.closed, len(d.nodes))
	}
}

func TestDevAllLeft(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "n1"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "n1", "node.json"), []byte(`{"left":true}`), 0o600); err != nil {
		t.Fatal(err)
	}
	d := newDevRun()
	d.start(t.Context(), "--data-dir", dir, "--nodes", "1")
	if code := <-d.code; code != base.ExitRefused || !strings.Contains(d.errs.String(), "every node in") {
		t.Errorf("exit code %d: %s", code, d.errs)
	}
}

func TestStart(t *testing.T) {
	_, got := startWith(t, nil, "--data-dir", "d", "--name", "n1")
	if got.code != base.ExitOK || !strings.Contains(got.err, "has left its cluster") {
		t.Errorf("a node that has left: %+v", got)
	}
	d := newDevRun()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		d.code <- commands.Run(ctx, d.app, []string{"start", "--data-dir", "d", "--name", "n7", "--log-level", "error"})
	}()
	d.out.wait(t, "ready name=n7 id=00000000000000a1 addr=127.0.0.1:7400 http=127.0.0.1:1 resp=off\n")
	cancel()
	if code := <-d.code; code != base.ExitOK || d.errs.String() != "" || len(d.closed) != 1 {
		t.Errorf("a signal: exit code %d, %q, closed %v", code, d.errs, d.closed)
	}
}
