// Package migrate rewrites a service's stored values in their current versions, and without retired fields; see
// typed.Versioned and typed.Retiring.
//
// A [Run] counts the old values, rewrites them, and counts again, until it finds none. It is done if the type of
// every stored value is known then. It keeps its progress only in
// memory: the values themselves say what is left. Several runs at a time do no harm.
//
// The package starts no goroutine.
package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/walk"
)

// The states of a run.
const (
	Running = "running"
	Done    = "done"
	Failed  = "failed"
)

const (
	maxRounds   = 20 // they outlast two minutes without a leader
	maxFailures = 20 // that are named
)

// Run is one migration of a service. Its methods are safe for concurrent use.
type Run struct {
	service string
	schema  schema.Schema

	mu   sync.Mutex
	view admin.MigrationView
}

// New returns a run that has not begun.
func New(service string, s schema.Schema) *Run {
	view := admin.MigrationView{State: Running, Versions: slices.Concat(s.Versions, s.Retired), Started: time.Now().UTC()}
	return &Run{service: service, schema: s, view: view}
}

// View returns how far r has come.
func (r *Run) View() admin.MigrationView {
	r.mu.Lock()
	defer r.mu.Unlock()
	view := r.view
	view.Failures = slices.Clone(view.Failures)
	return view
}

func (r *Run) change(fn func(*admin.MigrationView)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn(&r.view)
}

// Do migrates, and returns when that has ended. cluster is called before each round, and may refuse it.
func (r *Run) Do(ctx context.Context, cluster func() (walk.Cluster, error)) {
	var err error
	pause := system.Backoff{First: 100 * time.Millisecond, Limit: 15 * time.Second}
	for range maxRounds {
		err = r.round(ctx, cluster)
		if err == nil || hasCode(err, wire.Refused) || !pause.Sleep(ctx) {
			break
		}
	}
	if ctx.Err() != nil {
		return // the node stops, and its caller will ask another
	}
	r.change(func(v *admin.MigrationView) {
		v.State = Done
		v.Ended = time.Now().UTC()
		if err != nil {
			v.State = Failed
			v.Error = err.Error()
		}
	})
}

var errMore = errors.New("old values keep appearing: look for code that stores them without their Versioned codec")

// round returns nil if no old value is left, and else rewrites them.
func (r *Run) round(ctx context.Context, cluster func() (walk.Cluster, error)) error {
	c, err := cluster()
	if err != nil {
		return err
	}
	if len(r.schema.Versions)+len(r.schema.Retired) == 0 {
		return r.checkAllDeclared(ctx, c)
	}
	// Counting comes first, so that a record which is no key's state refuses the run before its like are rewritten.
	var left int64
	err = walk.List(ctx, c, r.service, r.schema.Old, func(wire.Call) error {
		left++
		return nil
	})
	if err != nil {
		return err
	}
	r.change(func(v *admin.MigrationView) {
		v.Left = left
		v.Failures = nil
	})
	if left == 0 {
		return r.checkAllDeclared(ctx, c)
	}
	if err := walk.Pass(ctx, c, r.service, r.schema.Old, r.note); err != nil {
		return err
	}
	if len(r.View().Failures) > 0 {
		return wire.Errorf(wire.Refused, "some values could not be upgraded, and are unchanged: mend the Upgrade or the type, deploy it, and migrate again")
	}
	return errMore
}

// note takes the outcome of one rewrite. It returns a failure that is not the value's own.
func (r *Run) note(key []byte, failure error) error {
	if failure != nil && !hasCode(failure, wire.ServiceError, wire.Internal, wire.TooLarge) {
		return failure
	}
	r.change(func(v *admin.MigrationView) {
		switch {
		case failure == nil:
			v.Rewritten++
			v.Left = max(v.Left-1, 0)
		case len(v.Failures) < maxFailures:
			v.Failures = append(v.Failures, fmt.Sprintf("key %.200q: %.1000s", key, failure))
		}
	})
	return nil
}

func hasCode(err error, codes ...wire.Code) bool {
	coded, ok := errors.AsType[*wire.Error](err)
	return ok && slices.Contains(codes, coded.Code)
}
