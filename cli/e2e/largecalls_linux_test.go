package e2e

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestLargeCallsBench compares the calls of 4 and 8 MiB that two nodes with little memory serve to 16 clients with those that
// they serve to two.
func TestLargeCallsBench(t *testing.T) {
	testenv.Bench(t, "overload")
	const limits = `export GOMEMLIMIT=512MiB && shift && set -- shelf "$@"`
	first := startLimited(t, limits)
	second := startLimited(t, limits, "--name", "second", "--join", first.addr)
	second.name = "second"
	settle(t, first, second)
	loads := doorLoads()["texts"]
	served := func(clients int) int {
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Length(t, 30*time.Second))
		defer cancel()
		for i := range loads {
			loads[i].clients = clients / len(loads)
			loads[i].eager = true
		}
		return runLoads(ctx, "http://"+first.http, loads)[http.StatusOK]
	}
	few := served(2)
	crowded := served(16)
	ratio := float64(crowded) / float64(few)
	bar(t, few > 0 && ratio >= 0.7, "large calls served to 16 clients, to two: %.2f (%d to %d); goal 0.7", ratio, crowded, few)
}
