package backups

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Intent is what a restore says before it acts, and all that it prints with --dry-run.
type Intent struct {
	Dir      string             `json:"dir"`
	Time     time.Time          `json:"time"`   // of the state that is restored
	Merge    bool               `json:"merge"`  // records that exist are set back to it
	Paused   bool               `json:"paused"` // timers, messages and tasks wait for service resume
	Services []restore.Forecast `json:"services"`
}

// announce says what a restore will do, and prepares the services' settings and pauses.
// With --dry-run the restore ends after that.
func (a *app) announce(ctx context.Context, api *base.APIClient, f *backupFlags, dir string, at time.Time, services []restore.Forecast) error {
	intent := Intent{Dir: dir, Time: at, Merge: f.merge, Paused: f.paused, Services: services}
	if f.dryRun {
		return a.Done(intent.text(f.keys.Missing)+"\nnothing was restored: this is a dry run", intent)
	}
	if f.announced {
		return nil
	}
	f.announced = true
	a.Note("%s", a.Addressed(intent.text(f.keys.Missing)))
	if err := a.inheritUnknownFields(ctx, api, f, services); err != nil {
		return err
	}
	if f.paused {
		return a.pause(ctx, api, intent.withCalls())
	}
	for _, s := range services {
		if !s.WasPaused || f.merge {
			continue
		}
		if err := f.client(api, new(base.Progress)).InheritPause(ctx, s.Service, true); err != nil {
			return unfinished("nothing was restored: pause service "+s.Service, err, "try again when ringcore cluster status is healthy")
		}
	}
	return nil
}

// withCalls returns the services in which the restored calls, and those that follow from the records, may run.
func (in *Intent) withCalls() (names []string) {
	for _, s := range in.Services {
		if s.Service != codec.Service {
			names = append(names, s.Service)
		}
		names = append(names, s.Targets...) // a paused service still sends its messages
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (in *Intent) text(missing bool) string {
	var names, details []string
	var pending int64
	for i := range in.Services {
		s := &in.Services[i]
		names = append(names, s.Service)
		details = append(details, forecastLines(s)...)
		if s.WasPaused && !in.Merge {
			details = append(details, "  "+s.Service+" was paused then, and will be here")
			pending += s.Messages // they are still sent
		} else {
			pending += s.Pending()
		}
	}
	what := "restores these services to"
	switch {
	case missing:
		what = "adds the keys that are missing, from"
	case in.Merge:
		what = "sets the records of these services back to"
	}
	lines := append([]string{fmt.Sprintf("this %s the state of %s: %s", what, momentText(in.Time), strings.Join(names, ", "))}, details...)
	if in.Merge && len(in.withCalls()) > 0 {
		lines = append(lines, "a key that the backup has loses all that it has gained since: entries of maps, timers, tasks and unsent messages; "+
			"exact services take no requests meanwhile",
			"services that are not restored keep what they were sent since, and do not send again what they have sent")
	}
	switch {
	case in.Paused && len(in.withCalls()) > 0:
		lines = append(lines, "no timer, message or task will run in "+strings.Join(in.withCalls(), ", ")+" until you resume the service")
	case pending > 0:
		lines = append(lines, "unless paused, these calls run, also those that have run since, and tasks act on other systems; --paused holds all back",
			"a task that a message starts again has a new run.ID, unless it is a step of a workflow")
	}
	return strings.Join(lines, "\n")
}

func forecastLines(s *restore.Forecast) (lines []string) {
	if s.Service == codec.Service {
		for _, bucket := range slices.Sorted(maps.Keys(s.Keys)) {
			lines = append(lines, fmt.Sprintf("  bucket %q: %s", bucket, counted(s.Keys[bucket], "key")))
		}
		return lines
	}
	line := fmt.Sprintf("  %s: %s (%d due now), %s and %s", s.Service, counted(s.Timers, "timer"), s.Due, counted(s.Messages, "message"), counted(s.Tasks, "task"))
	if len(s.Targets) > 0 {
		line += "; some of the messages are for " + strings.Join(s.Targets, ", ")
	}
	if s.Parked > 0 {
		line += fmt.Sprintf("; %d more stay parked", s.Parked)
	}
	return []string{line}
}

func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// pause pauses those of the services that can have deferred calls.
func (a *app) pause(ctx context.Context, api *base.APIClient, services []string) error {
	const upgrade = "upgrade all nodes, and start them without a --hold of " + metadata.PauseCapability
	for _, name := range services {
		var view admin.PauseView
		err := base.Retry(ctx, func() error {
			return api.Call(ctx, http.MethodPost, "/v1/pending/"+base.Segment(name)+"/pause", struct{}{}, &view)
		})
		switch {
		case base.IsProblem(err, wire.BadRequest): // the service is not exact
		case base.IsProblem(err, wire.NotFound):
			return base.Failf(base.ExitRefused, upgrade, "nothing was restored: this node cannot pause service %s: %w", name, err)
		case err != nil:
			return unfinished("nothing was restored: pause service "+name, err, "try again when ringcore cluster status is healthy")
		case len(view.TooOld) > 0:
			return base.Failf(base.ExitRefused, upgrade, "nothing was restored: %s", view.Summary())
		default:
			a.Note("%s", a.Addressed(view.Summary()))
		}
	}
	return nil
}
