package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// atTerminal runs a command with its output on a terminal of that width.
func atTerminal(t *testing.T, width uint16, env map[string]string, args ...string) string {
	t.Helper()
	p := openTerminal(t)
	p.resize(width, 24)
	getenv := func(name string) string { return env[name] }
	var out strings.Builder
	d := (&base.App{Getenv: getenv}).DisplayOf(p.line).(*base.Display)
	d.To = &out
	if code := runWith(t.Context(), args, base.Streams{In: p.line, Out: d, Err: d}, getenv); code != base.ExitOK {
		t.Fatalf("%v: exit %d: %s", args, code, &out)
	}
	return out.String()
}

func TestTablesAtATerminal(t *testing.T) {
	t.Parallel()
	f := &fakeCluster{}
	srv := newFakeAPI(f)
	t.Cleanup(srv.Close)
	env := map[string]string{"RINGCORE_ENDPOINT": srv.URL, "TERM": "xterm"}
	runCLI(t.Context(), env, "kv", "put", "k\x1b[31m"+strings.Repeat("鍵", 200), "v")

	colored := atTerminal(t, 80, env, "cluster", "status")
	if !strings.HasPrefix(colored, "\x1b[32mhealthy\x1b[0m") || !strings.Contains(colored, "\x1b[1mNAME") {
		t.Errorf("no colour in %q", colored)
	}
	if piped := runCLI(t.Context(), env, "cluster", "status").stdout; piped != base.StyleCode.ReplaceAllString(colored, "") {
		t.Errorf("a pipe gets %q, a terminal %q", piped, colored)
	}
	keys := atTerminal(t, 80, env, "kv", "keys")
	if strings.Contains(keys, "\x1b[31m") || !strings.Contains(keys, "…") || !strings.Contains(keys, "-o wide") {
		t.Errorf("a long key with a control code: %q", keys)
	}

	env["NO_COLOR"] = "1"
	for _, command := range []string{"cluster members", "cluster capabilities", "repairs", "transfers --ended", "kv keys"} {
		for _, width := range []uint16{80, 40, 10} {
			for line := range strings.SplitSeq(atTerminal(t, width, env, strings.Fields(command)...), "\n") {
				if len([]rune(line))+strings.Count(line, "鍵") > int(width) || strings.Contains(line, "\x1b") {
					t.Errorf("%s at %d columns: %q", command, width, line)
				}
			}
		}
	}
	if wide := atTerminal(t, 40, env, "cluster", "members", "-o", "wide"); wide != runCLI(t.Context(), env, "cluster", "members").stdout {
		t.Errorf("-o wide is not the whole table:\n%s", wide)
	}
}

func TestWatchOutlastsFailures(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	url := handle(t, func(w http.ResponseWriter, _ *http.Request) {
		switch asked.Add(1) {
		case 1:
			fmt.Fprint(w, `{"level":"degraded","reasons":["n2 is down"]}`)
		case 2:
			w.WriteHeader(http.StatusBadGateway)
		default:
			fmt.Fprint(w, `{"healthy":true}`)
		}
	})
	args := []string{"cluster", "status", "--watch", "--interval", "10ms", "--endpoint", url}
	if got := runCLI(t.Context(), nil, args...); got.code != base.ExitFailed || !strings.HasPrefix(got.stdout, "degraded") {
		t.Errorf("a pipe's watch should end at the error: %+v", got)
	}
	asked.Store(0)

	p := openTerminal(t)
	p.resize(80, 8)
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	wg.Go(func() {
		if code := runWith(ctx, args, base.Streams{In: p.line, Out: p.line, Err: p.line}, func(string) string { return "" }); code != base.ExitOK {
			t.Errorf("exit %d", code)
		}
	})
	for _, text := range []string{"degraded: n2 is down", "more lines", "502", "\x1b[H", "healthy"} {
		p.shows(text)
	}
}
