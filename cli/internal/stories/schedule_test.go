package stories

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// digests is a release that sends a mail to each address at two every night. The server puts off the one to "busy".
func digests(addresses ...string) ringcore.Service {
	digest := workflow.Workflow[none, none]{Service: "digests", Name: "digest"}
	send := typed.Task[string, none]{Service: "digests", Name: "send"}
	return workflow.Service("digests", digest.On(workflow.Schedule{Name: "nightly", Cron: "0 2 * * *"}, nil),
		digest.By(func(w *workflow.Run, _ none) (none, error) {
			_, err := workflow.Each(w, send, addresses, workflow.Pace{AtOnce: 1})
			return none{}, err
		}),
		send.By(func(_ context.Context, _ typed.Run, to string) (none, error) {
			if to == "busy" {
				return none{}, typed.RetryAfter(errors.New("come back tomorrow"), 24*time.Hour)
			}
			return none{}, nil
		}))
}

func TestScheduleAndBatchAreShownAndChecked(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{digests("ann", "busy", "eve")}, func(t *testing.T, s *site) {
		s.ok("workflow schedules digests", "0 2 * * * (UTC)", "last run   none yet", "next run   ")
		lone := s.Join(testcluster.Alone)
		time.Sleep(2 * time.Second)
		s.Must(lone.Join(t.Context(), s.Node(0).Info().Addr, false)) // its schedule has left it empty
		s.Settle()

		s.Skip(27 * time.Hour)
		const key = "nightly@2026-01-01T02:00:00Z"
		s.ok("workflow schedules digests", key+" (running)", "1 started, 1 skipped", "had not ended")
		s.ok("workflow show digests "+key, "each", " of 3 items succeeded, 0 failed, 0 running, 1 retrying; paused until", "come back tomorrow")
		s.ok("service check digests", "unreadable: 0")
		s.binary(digests("ann", "bob", "eve")).exits(base.ExitFailed, "service check digests", key, "items[1]")
	})
}

func TestPausedServiceAndStandbyStartNoScheduledRun(t *testing.T) {
	simulateRelease(t, 1, []ringcore.Service{digests("ann")}, func(_ *testing.T, a *site) {
		a.ok("service pause digests")
		a.Skip(48 * time.Hour)
		a.ok("workflow list digests", "no such runs")
		a.ok("service resume digests")
		a.Skip(time.Minute)
		a.ok("workflow schedules digests", "01-02T02:00:00Z (completed)", "1 started, 0 skipped, 1 missed")

		stopArchiver := a.start("backup URL --follow")
		fresh := a.another()
		a.cfg.Pause = []string{"all"}
		standby := a.another()
		stopImporter := standby.start("standby follow URL")
		archived()
		standby.ok("standby wait")
		standby.ok("service resume digests")
		fresh.ok("restore URL") // its schedule has left it empty
		stopArchiver()
		stopImporter()
		a.Kill(a.Node(0))
		standby.Skip(3 * time.Hour)
		standby.ok("workflow schedules digests", "1 started", "it is late")
		standby.ok("standby promote --stopped --accept-loss")
		standby.Skip(time.Minute)
		standby.ok("workflow schedules digests", "01-03T02:00:00Z (completed)", "2 started, 0 skipped, 1 missed")
	})
}
