package main

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/examples/workers/internal/tasks"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

func config(announced *atomic.Int64) ringcore.Config {
	count := func(context.Context, typed.Run, Report) (struct{}, error) {
		announced.Add(1)
		return struct{}{}, nil
	}
	return ringcore.Config{Services: []ringcore.Service{service(count)}, WithoutKV: true, Partitions: 8}
}

func published(t *testing.T, on typed.Caller, text string) Report {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	if err := publish.Start(ctx, on, "hamlet", text); err != nil {
		t.Fatal(err)
	}
	report, err := publish.Result(ctx, on, "hamlet")
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// fakes are the functions of a worker on that host.
func fakes(t *testing.T, host string) []typed.Method {
	return []typed.Method{
		tasks.Render.By(func(context.Context, typed.Run, string) (tasks.File, error) { return tasks.File{Host: host}, nil }),
		tasks.Compress.By(func(_ context.Context, _ typed.Run, f tasks.File) (int, error) {
			if f.Host != host {
				t.Errorf("%s was asked for a file of %s", host, f.Host)
			}
			return 40, nil
		}),
		countWords.By(func(_ context.Context, _ typed.Run, text string) (int, error) { return len(strings.Fields(text)), nil }),
	}
}

func TestReportIsAnnouncedAtMostOnceWhereverANodeOrWorkerDies(t *testing.T) {
	if testing.Short() {
		t.Skip("it repeats the run for each step")
	}
	var announced atomic.Int64
	ringcoretest.CrashAtEachStep(t, 3, config(&announced), func(t *testing.T, c *ringcoretest.Cluster) {
		announced.Store(0)
		for _, host := range []string{"a", "b"} {
			c.Worker(worker.Config{Queues: []string{host}}, fakes(t, host)...)
		}
		report := published(t, typed.Client(c.Client(client.Config{})), "to be or not to be")
		if report != (Report{Words: 6, Bytes: 40}) || announced.Load() > 1 {
			t.Errorf("%+v was announced %d times", report, announced.Load())
		}
	})
}

func TestRunOutlivesTheWorkerThatHasItsFile(t *testing.T) {
	var announced atomic.Int64
	ringcoretest.Simulate(t, 1, config(&announced), func(t *testing.T, c *ringcoretest.Cluster) {
		// The old pod renders the file, and is replaced before it has compressed it.
		old := c.Worker(worker.Config{}, fakes(t, "old")[0])
		if err := publish.Start(t.Context(), c.Node(0), "hamlet", "to be"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		old.Stop()
		c.Worker(worker.Config{Queues: []string{"new"}}, fakes(t, "new")...)
		if report := published(t, c.Node(0), "to be"); report != (Report{Words: 2, Bytes: 40}) {
			t.Errorf("the report is %+v", report)
		}
	})
}

func TestRealWorkersInGoAndPython(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs in real time")
	}
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("there is no python3")
	}
	dir := t.TempDir()
	if out, err := exec.Command("go", "build", "-o", dir, "./worker").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var announced atomic.Int64
	cfg := config(&announced)
	cfg.Dir = t.TempDir()
	cfg.Addr = "127.0.0.1:0"
	cfg.Logger = slog.New(slog.DiscardHandler)
	node, err := ringcore.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	if err := node.Ready(t.Context()); err != nil { // until then a command can set no timer
		t.Fatal(err)
	}
	start := func(program string, args ...string) {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Env = append(os.Environ(), "TMPDIR="+dir, "no_proxy=*")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // it is killed when the test ends
	}
	start(filepath.Join(dir, "worker"), "--endpoint", "http://"+node.Info().HTTPAddr)
	start("python3", "worker.py", "http://"+node.Info().HTTPAddr)
	if report := published(t, node, "to be or not to be"); report.Words != 6 || report.Bytes == 0 || announced.Load() != 1 {
		t.Errorf("%+v was announced %d times", report, announced.Load())
	}
}
