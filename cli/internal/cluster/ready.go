package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// readyByDefault reports whether the environment asks for --ready. An older release ignores the variable, but would
// refuse the flag, so a health check that uses the variable survives a rollback of the image.
func (a *app) readyByDefault(args []string) bool {
	return len(args) == 0 && a.Getenv("RINGCORE_PING_READY") == "true"
}

// pingReady asks /readyz, as the health check of a container that has no other HTTP client.
func (a *app) pingReady(ctx context.Context, api *base.APIClient, args []string) error {
	if len(args) > 0 || len(api.Endpoints) > 1 {
		return base.Usagef("pass one --endpoint, and no key", "--ready asks one node about itself")
	}
	var answer json.RawMessage
	err := api.Get(ctx, "/readyz", nil, &answer)
	if failing := failingChecks(err); len(failing) > 0 {
		return base.Failf(base.ExitFailed, "", "not ready: %s", strings.Join(failing, "; "))
	}
	if err != nil {
		return err
	}
	return a.Done("ready", answer)
}

// failingChecks describes those of the answer in err, if it has one.
func failingChecks(err error) (failing []string) {
	refusal, ok := errors.AsType[*base.ProblemError](err)
	if !ok {
		return nil
	}
	var answer struct{ Checks []admin.Check }
	_ = json.Unmarshal(refusal.Body, &answer) // any other body has no checks
	for _, c := range answer.Checks {
		if !c.OK {
			failing = append(failing, cmp.Or(c.Detail, c.Name))
		}
	}
	return failing
}
