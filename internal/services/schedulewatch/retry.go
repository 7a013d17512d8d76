package schedulewatch

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

// RetryCommand resumes the run of its key.
const RetryCommand = "workflow.retry"

// Querier is a node or a client.
type Querier interface {
	Query(ctx context.Context, service string, call wire.Call) ([]byte, error)
}

// CheckRetry fails if RetryCommand, with the JSON options, would resume a run beside another run of a schedule without
// Overlap. The run's own key cannot see the others, so the sender asks.
//
// It only gives the caller an early answer. A retry that passes in a race, or because a query has failed, waits for
// the schedule to admit it.
func CheckRetry(ctx context.Context, on Querier, service, key string, options []byte) error {
	name, due, _ := strings.Cut(key, "@")
	if at, _ := time.Parse(time.RFC3339, due); at.IsZero() {
		return nil
	}
	query := func(method, key string, args []byte, reply any) bool {
		b, err := on.Query(ctx, service, wire.Call{Key: []byte(key), Body: header.Header{Marks: header.JSON}.Call(method, args)})
		return err == nil && json.Unmarshal(b, reply) == nil
	}
	var plan struct{ Action string }
	if !query("workflow.retry-plan", key, options, &plan) || plan.Action == "skipped" {
		return nil
	}
	isOpen := func(key string) bool {
		var run struct{ Ended time.Time }
		return query("workflow.status", key, nil, &run) && run.Ended.IsZero()
	}
	var schedules []struct {
		Name    string
		Overlap bool
		Recent  []struct{ Key, Outcome string }
	}
	if isOpen(key) || !query("workflow.schedules", Key, nil, &schedules) {
		return nil
	}
	for _, s := range schedules {
		if s.Name != name || s.Overlap {
			continue
		}
		for _, other := range s.Recent {
			listedAsOpen := other.Outcome == "starting" || other.Outcome == "running" // the report of its end may be under way
			if listedAsOpen && other.Key != key && isOpen(other.Key) {
				return wire.Errorf(wire.Conflict, "the run %q cannot go on: the run %s has not ended, and the schedule has no Overlap. "+
					"Wait for that run, or cancel it", key, other.Key)
			}
		}
	}
	return nil
}
