package e2e

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
)

// A terminal is shown control codes that others have put into keys and values; a pipe gets them
// as they are.
func TestTerminalsAreToldNothingByKeys(t *testing.T) {
	f := &fakeCluster{}
	srv := newFakeAPI(f)
	t.Cleanup(srv.Close)
	const evil = "a\x1b[2J\u009b1m\u202e\nb"
	f.values["default k"+evil] = evil
	ringcore := func(s base.Streams, args ...string) {
		t.Helper()
		if code := runWith(t.Context(), args, s, func(name string) string { return map[string]string{"RINGCORE_ENDPOINT": srv.URL}[name] }); code != 0 && code != base.ExitFailed {
			t.Errorf("%v: exit %d", args, code)
		}
	}
	for _, args := range [][]string{{"kv", "keys"}, {"kv", "values"}, {"kv", "get", "k" + evil}, {"kv", "get", "k" + evil, "-o", "json"}, {"kv", "keys", "-o", "json"}, {"kv", "get", "no" + evil}} {
		terminal := openTerminal(t)
		ringcore(base.Streams{In: terminal.line, Out: terminal.line, Err: terminal.line}, args...)
		if _, err := terminal.line.WriteString("<end>"); err != nil {
			t.Fatal(err)
		}
		var got string
		until(t, "all is shown", func() error {
			terminal.mu.Lock()
			defer terminal.mu.Unlock()
			if got = terminal.screen.String(); !strings.Contains(got, "<end>") {
				return errors.New(got)
			}
			return nil
		})
		if strings.ContainsAny(got, "\x1b\u009b\u202e") {
			t.Errorf("%v: the terminal gets %q", args, got)
		}
		if args[1] != "get" || args[2] == "k"+evil {
			if !strings.Contains(got, `a\u001b[2J\u009b1m\u202e`) {
				t.Errorf("%v: the terminal shows %q", args, got)
			}
		}
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ringcore(base.Streams{In: r, Out: w, Err: w}, "kv", "get", "k"+evil)
	_ = w.Close()
	b := make([]byte, 100)
	if n, err := r.Read(b); err != nil || string(b[:n]) != evil+"\n" {
		t.Errorf("a pipe gets %q, %v", b[:n], err)
	}
}
