package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

// Ctrl-C ends the load and keeps what was measured. The members are those of RINGCORE_ENDPOINT,
// as for every other command.
func TestInterruptedBenchTellsWhatItHas(t *testing.T) {
	n1 := startProcess(t, "n1", "--storage", "memory")
	getenv := func(name string) string { return map[string]string{"RINGCORE_ENDPOINT": "http://" + n1.http}[name] }
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out, errOut strings.Builder
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"bench", "--json", "--duration", "10m", "--callers", "4", "--keys", "100", "--rate", "2000"}, streams{out: &out, err: &errOut}, getenv)
	}()
	until(t, "every key is written", func() error {
		if n := strings.Count(n1.ok("kv", "keys", "-b", "bench"), "\n"); n < 100 {
			return errors.New("not yet")
		}
		return nil
	})
	n1.awaitCommands(100 + 4) // each caller's last reply may be in transit
	interrupt()
	code := <-ended
	var got benchResult
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || code != exitInterrupted || len(got.Runs) != 1 || got.Runs[0].Ops < 100 || got.Runs[0].Errors > 0 ||
		got.Runs[0].Unsent > 2000*120 { // the rest of the ten minutes was never due
		t.Errorf("exit %d, %v: %s%s", code, err, out.String(), errOut.String())
	}
}
