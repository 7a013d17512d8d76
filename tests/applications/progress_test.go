package applications

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/typed"
)

// progressNotes is how many commands a task of reportProgress runs.
const progressNotes = 12

// reportProgress checks by their replies that each of its commands has run once.
func reportProgress(ctx context.Context, _ typed.Run) (string, error) {
	for want := 1; want <= progressNotes; want++ {
		got, err := taskNote.FromTask(ctx, "part")
		if err != nil || got != want {
			return fmt.Sprintf("command %d has returned %d, %v", want, got, err), nil
		}
		system.Sleep(ctx, system.Jitter(20*time.Millisecond))
	}
	return "sent", nil
}

func TestCommandsOfTasksRunOnceThroughARestartOfTheOtherReplica(t *testing.T) {
	for _, down := range []time.Duration{0, 40 * time.Second} {
		t.Run(down.String(), func(t *testing.T) {
			taskStory(t, 2, func(t *testing.T, s *taskShop) {
				stays, other := s.c.Node(0), s.c.Node(1)
				s.c.Must(other.Admin().Drain(t.Context(), true))
				m := s.mailWithProgress()
				s.c.SetLink(other, stays, sim.Link{Delay: 20 * time.Millisecond}) // so that commands are under way at the stop
				time.Sleep(100 * time.Millisecond)
				s.c.Stop(other)
				time.Sleep(down)
				s.c.Restart(other)
				m.wantOnce(strings.Repeat("part, ", progressNotes) + "sent")
			})
		})
	}
}

func TestCommandsOfTasksRunOnceThroughPlannedChanges(t *testing.T) {
	for name, change := range plannedChanges {
		for replicas := 1; replicas <= 3; replicas++ {
			t.Run(fmt.Sprint(name, "/", replicas), func(t *testing.T) {
				taskStory(t, replicas, func(_ *testing.T, s *taskShop) {
					m := s.mailWithProgress()
					change(s)
					m.wantOnce(strings.Repeat("part, ", progressNotes) + "sent")
				})
			})
		}
	}
}

func TestCommandOfATaskWithTwoReplicasObeysAPause(t *testing.T) {
	taskStory(t, 2, func(t *testing.T, s *taskShop) {
		m := s.mail(taskTakes(3 * time.Second))
		brake := s.c.Node(0).Admin().(admin.ServiceBrake)
		_, err := brake.SetPaused(t.Context(), "jobs", true)
		s.c.Must(err)
		time.Sleep(5 * time.Second)
		s.want(time.Second, "mail 0", "")
		_, err = brake.SetPaused(t.Context(), "jobs", false)
		s.c.Must(err)
		m.wantOnce("nearly, sent")
	})
}

func TestDeclaredErrorReachesATaskAfterAChangeOfLeader(t *testing.T) {
	taskStory(t, 2, func(t *testing.T, s *taskShop) {
		leader := s.c.SettledLeaderOf(taskPlain.Service, "", "k")
		s.start("k", taskPlain, func(ctx context.Context, _ typed.Run) (string, error) {
			time.Sleep(3 * time.Second)
			_, err := taskNote.FromTask(ctx, "refuse")
			return fmt.Sprint(errors.Is(err, errTaskRefused)), nil
		})
		time.Sleep(time.Second)
		s.c.Must(leader.Admin().Drain(t.Context(), true))
		s.want(5*time.Second, "k", "true")
	})
}

func TestTaskWithTwoReplicasGetsItsCommandsOwnError(t *testing.T) {
	taskStory(t, 2, func(_ *testing.T, s *taskShop) {
		for _, key := range []string{"sentinel", "permanent"} { // a Go error cannot follow a task to another node
			s.c.SettledLeaderOf(taskPlain.Service, "", key)
		}
		s.start("sentinel", taskPlain, func(ctx context.Context, _ typed.Run) (string, error) {
			_, err := taskNote.FromTask(ctx, "fail")
			return fmt.Sprint(errors.Is(err, errTaskDown)), nil
		})
		s.start("permanent", taskPlain, func(ctx context.Context, _ typed.Run) (string, error) {
			_, err := taskNote.FromTask(ctx, "park")
			return "", err
		})
		s.want(5*time.Second, "sentinel", "true")
		s.want(5*time.Second, "permanent", "failed 1")
	})
}

// mailWithProgress returns when all tasks begin to run their commands.
func (s *taskShop) mailWithProgress() *mailing {
	allBegun := make(chan struct{})
	defer close(allBegun)
	return s.mail(func(ctx context.Context, run typed.Run) (string, error) {
		<-allBegun
		return reportProgress(ctx, run)
	})
}
