package e2e

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// Ctrl-C ends the load and keeps what was measured. The members are those of RINGCORE_ENDPOINT,
// as for every other command.
func TestInterruptedBenchTellsWhatItHas(t *testing.T) {
	simulate(t, 1, node.Config{Storage: "memory"}, func(t *testing.T, _ *testcluster.Cluster, rc operator) {
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		var out, said strings.Builder
		code := rc.stream(ctx, &out, &said, "bench", "--json", "--duration", "10m", "--callers", "4", "--keys", "100", "--rate", "200")
		var got bench.Result
		if err := json.Unmarshal([]byte(out.String()), &got); err != nil || code != base.ExitInterrupted || len(got.Runs) != 1 || got.Runs[0].Ops < 190 || got.Runs[0].Errors > 0 ||
			got.Runs[0].Unsent > 4 { // the rest of the ten minutes was never due
			t.Errorf("exit %d, %v: %s%s", code, err, &out, &said)
		}
	})
}
