// Package e2e tests the command line from end to end: against a fake API, simulated clusters and real processes.
// It also runs the commands in the docs, and has the soaks and benchmarks that need real processes.
package e2e

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "ringcore" {
		if slices.Contains(os.Args, "-test.short=true") { // flag.Parse would refuse the flags of shelf
			return
		}
		os.Setenv("RINGCORE_CONTEXTS_FILE", os.DevNull) // no test may reach a developer's clusters
		os.Unsetenv("RINGCORE_CONTEXT")
		startSignalHandling()
		if testenv.Quick() {
			testenv.TuneForSimulations()
		}
	}
	testscript.Main(m, map[string]func(){"ringcore": cli.Program{Name: "ringcore"}.Main, "shelf": shelfMain, "forum": forumMain, "parcels": parcelsMain})
}

// startSignalHandling has the runtime start its goroutine for signals. If a test in virtual time were the first to
// ask for a signal, that goroutine and its channels would belong to the test's bubble.
func startSignalHandling() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, os.Interrupt)
	signal.Stop(c)
}

// TestScripts runs the command line, as a process of its own, against a fake
// cluster. In a script, `exits CODE ARGS…` runs ringcore and checks the exit code, `asked
// REQUEST` what it asked the key/value API last, `node-down` and `list-incomplete` break
// the cluster.
func TestScripts(t *testing.T) {
	testenv.Slow(t)
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			f := &fakeCluster{}
			srv := newFakeAPI(f)
			env.Defer(srv.Close)
			env.Setenv("RINGCORE_ENDPOINT", srv.URL)
			env.Values["cluster"] = f
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits,
			"asked": asked,
			"node-down": func(ts *testscript.TestScript, _ bool, _ []string) {
				setFake(ts, func(f *fakeCluster) { f.setDown(true) })
			},
			"list-incomplete": func(ts *testscript.TestScript, _ bool, _ []string) {
				setFake(ts, (*fakeCluster).losePartition)
			},
		},
	})
}

func setFake(ts *testscript.TestScript, change func(*fakeCluster)) {
	f := ts.Value("cluster").(*fakeCluster)
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// exits runs ringcore and compares its exit code.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: exits CODE ARGS...")
	}
	err := ts.Exec("ringcore", args[1:]...)
	code := 0
	if exit, ok := err.(*exec.ExitError); ok {
		code = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("run ringcore: %v", err)
	}
	if want, _ := strconv.Atoi(args[0]); code != want {
		ts.Fatalf("exit code %d, want %d", code, want)
	}
}

// asked compares the last request for a key or bucket.
func asked(ts *testscript.TestScript, _ bool, args []string) {
	setFake(ts, func(f *fakeCluster) {
		if got := f.requests[len(f.requests)-1:]; !slices.Equal(got, args) {
			ts.Fatalf("asked %q, want %q", got, args)
		}
	})
}
