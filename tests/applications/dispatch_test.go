package applications

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// These stories are about calls that a leader starts from memory. The key "from" makes them, and "to" gets its messages.

// memoryStory begins once the leader of "from" has its outbox and its tasks in memory.
func memoryStory(t *testing.T, story func(t *testing.T, s *taskShop, leader *node.Node)) {
	t.Helper()
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		s.do("from", s.sendAndStart("first"))
		s.wantBoth("first")
		s.c.AwaitIdle()
		story(t, s, s.c.LeaderOf("jobs", "", "from"))
	})
}

// sendAndStart gives both keys a note: one by a message, and one by a task. The task of the note "lost" must not run.
func (s *taskShop) sendAndStart(note string) taskAction {
	work := s.number(func(context.Context, typed.Run) (string, error) {
		if note == "lost" {
			s.t.Error("a task runs that no committed command has left")
		}
		return note, nil
	})
	return func(tx *ringcore.Tx) error {
		return errors.Join(taskNote.Send(tx, "to", note), taskPlain.Start(tx, work))
	}
}

func (s *taskShop) wantBoth(notes string) {
	s.t.Helper()
	s.want(30*time.Second, "from", notes)
	s.want(30*time.Second, "to", notes)
}

// doUnacknowledged has a leader that hears no follower run a command.
func (s *taskShop) doUnacknowledged(leader *node.Node, action taskAction) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 100*time.Millisecond)
	defer cancel()
	var ran atomic.Bool
	_, err := taskAct.Do(ctx, leader, "from", s.number(func(tx *ringcore.Tx) error {
		ran.Store(true)
		return action(tx)
	}))
	if err == nil || !ran.Load() {
		s.t.Fatalf("the command has run: %v, and its error is %v", ran.Load(), err)
	}
}

func TestCallsOfATruncatedEntryNeverStart(t *testing.T) {
	memoryStory(t, func(t *testing.T, s *taskShop, leader *node.Node) {
		s.c.Isolate(leader)
		s.doUnacknowledged(leader, s.sendAndStart("lost"))
		testcluster.Eventually(t, "another replica leads", func() error {
			_, err := taskNotes.Do(t.Context(), s.c.Others(leader)[0], "from", true)
			return err
		})
		s.c.Heal()
		s.c.AwaitHealthy()
		testcluster.Eventually(t, "the first leader is back", func() error {
			_, err := taskNotes.Do(t.Context(), leader, "from", true)
			if now := s.c.LeaderOf("jobs", "", "from"); now != leader {
				return fmt.Errorf("%s leads", now.Name())
			}
			return err
		})
		s.do("from", s.sendAndStart("last"))
		s.wantBoth("first, last")
		s.wantCalls(0, 0)
	})
}

func TestCallsOfARefusedEntryNeverStart(t *testing.T) {
	memoryStory(t, func(_ *testing.T, s *taskShop, _ *node.Node) {
		s.c.WantError(s.try("from", func(tx *ringcore.Tx) error {
			for range 10 {
				tx.Fail(taskNote.Send(tx, "elsewhere", strings.Repeat("x", 1e6)))
			}
			return s.sendAndStart("lost")(tx)
		}), "replicated at once")
		s.do("from", s.sendAndStart("last"))
		s.wantBoth("first, last")
		s.wantCalls(0, 0)
	})
}

// The followers have the entry, and the leader never learns that it is committed.
func TestCallsStartIfTheirLeaderDiesAtTheCommit(t *testing.T) {
	memoryStory(t, func(_ *testing.T, s *taskShop, leader *node.Node) {
		for _, follower := range s.c.Others(leader) {
			s.c.SetLink(follower, leader, sim.Link{Broken: true})
		}
		s.doUnacknowledged(leader, s.sendAndStart("second"))
		s.c.Kill(leader)
		s.wantBoth("first, second")
		s.wantCalls(0, 0)
	})
}

func TestMessageRunsOnceIfItsLeaderDiesBeforeTheDeletion(t *testing.T) {
	memoryStory(t, func(_ *testing.T, s *taskShop, leader *node.Node) {
		s.do("from", s.sendAndStart("second"))
		time.Sleep(100 * time.Millisecond)
		s.c.Kill(leader)
		s.wantBoth("first, second")
		s.do("from", s.sendAndStart("last"))
		s.wantBoth("first, second, last")
		s.wantCalls(0, 0)
	})
}

func TestHoldDeletesWhatIsDeliveredAndSendsNothingNew(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		host := s.c.Node(0).Parts().Vnodes
		wantQuiescent := func(want bool) {
			t.Helper()
			time.Sleep(60 * time.Millisecond)
			if open := host.Undrained(); (len(open) == 0) != want {
				t.Fatalf("quiescent should be %v, and the slots with messages under way are %v", want, open)
			}
		}
		s.do("from", func(tx *ringcore.Tx) error { return taskNote.Send(tx, "to", "first") })
		wantQuiescent(false)
		s.want(time.Millisecond, "to", "first")
		release := host.HoldSpanning()
		wantQuiescent(true)
		s.do("from", s.sendAndStart("last"))
		wantQuiescent(true)
		s.want(time.Millisecond, "to", "first")
		release()
		s.want(100*time.Millisecond, "to", "first, last")
	})
}

func TestCallsInMemoryObeyAPauseAndAPurge(t *testing.T) {
	memoryStory(t, func(t *testing.T, s *taskShop, leader *node.Node) {
		pause := func(paused bool) {
			_, err := leader.Admin().(admin.ServiceBrake).SetPaused(t.Context(), "jobs", paused)
			s.c.Must(err)
		}
		pause(true)
		s.do("from", s.sendAndStart("lost"))
		time.Sleep(time.Second)
		s.wantBoth("first")
		s.do("from", taskPurge) // it takes no message that is on its way
		s.do("from", s.sendAndStart("last"))
		pause(false)
		s.want(time.Second, "from", "last")
		s.want(time.Second, "to", "first, lost, last")
		s.wantCalls(0, 0)
	})
}

func TestCallsThatOverflowMemoryRunOnceAndInOrder(t *testing.T) {
	memoryStory(t, func(t *testing.T, s *taskShop, _ *node.Node) {
		const tasks = 500
		var ran atomic.Int64
		work := s.number(func(context.Context, typed.Run) (string, error) { return fmt.Sprint(ran.Add(1)), nil })
		notes := []string{strings.Repeat("a", 40<<10), strings.Repeat("b", 40<<10), "c"}
		s.do("from", func(tx *ringcore.Tx) (err error) {
			for range tasks {
				err = errors.Join(err, taskBare.Start(tx, work))
			}
			for _, note := range notes {
				err = errors.Join(err, taskNote.Send(tx, "to", note))
			}
			return err
		})
		s.do("from", s.sendAndStart("last"))
		s.wantCalls(0, 0)
		s.want(time.Second, "from", "first, last")
		s.want(time.Second, "to", "first, "+strings.Join(notes, ", ")+", last")
		if ran.Load() != tasks {
			t.Errorf("%d tasks have run %d times", tasks, ran.Load())
		}
	})
}
