package applications

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

func TestSwitchOverRepeatsNoTask(t *testing.T) {
	taskStory(t, 3, func(t *testing.T, s *taskShop) {
		m := s.mail(taskTakes(20 * time.Second))
		const queued = 8 // two run at once, so some would begin while the demotion waits
		var begun atomic.Int64
		for range queued {
			s.start("queue", taskLimited, func(context.Context, typed.Run) (string, error) {
				begun.Add(1)
				time.Sleep(9 * time.Second)
				return "sent", nil
			})
		}
		s.c.SwitchOver()
		m.wantOnce("nearly, sent")
		if n := begun.Load(); n != queued {
			t.Errorf("%d tasks have begun %d times", queued, n)
		}
	})
}

// campaign sends messages that each set a large timer. A timer then sends two small messages, which end the work.
type campaign struct{ ended *atomic.Int64 }

const campaignTimers = 68

func (v campaign) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	send := func(text string) { tx.Send("campaign", "", tx.Key(), []byte(text)) }
	switch {
	case !tx.Deferred():
		send("fan out")
	case string(cmd) == "fan out":
		for i := range campaignTimers {
			send(fmt.Sprint(i))
		}
	case string(cmd) == "end":
		v.ended.Add(1)
	case len(cmd) == 1<<20:
		send("end")
		send("end")
	default:
		tx.At(string(cmd), tx.Now().Add(time.Minute), make([]byte, 1<<20))
	}
	return nil, nil
}

func (campaign) Query(*ringcore.Tx, []byte) ([]byte, error) { return nil, nil }

func TestRetryFinishesAFanOutThatWasTakenForARunaway(t *testing.T) {
	testenv.SlowUnderRace(t)
	v := campaign{new(atomic.Int64)}
	service := ringcore.Service{Name: "campaign", New: func(ringcore.Partition) ringcore.Vnode { return v }}
	cfg := node.Config{Partitions: 8, Replicas: 1, Storage: "memory", Services: []ringcore.Service{service}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		_, err := c.Node(0).Command(t.Context(), service.Name, ringcore.Call{Key: []byte("k")})
		c.Must(err)
		for range 12 {
			time.Sleep(2 * time.Second)
			c.Skip(5 * time.Minute)
		}
		_, err = c.Node(0).Admin().(admin.ServiceOperator).Unpark(t.Context(), service.Name, admin.UnparkRequest{All: true}, false)
		c.Must(err)
		testcluster.Within(t, 10*time.Second, "the work ends", func() error {
			if n := v.ended.Load(); n != 2*campaignTimers {
				return fmt.Errorf("%d ends, and %+v", n, c.Pending(service.Name))
			}
			return nil
		})
	})
}

func TestRemovalOfAServiceWarnsOfItsUnfinishedWork(t *testing.T) {
	taskStory(t, 1, func(t *testing.T, s *taskShop) {
		s.start("k", taskPlain, taskWaits)
		n := s.c.Restart(s.c.Node(0), testcluster.Services())
		testcluster.Eventually(t, "the removal is refused", func() error {
			_, err := n.Admin().Change(t.Context(), admin.ChangeRequest{Kind: "remove-service", Service: "jobs", Commit: true})
			return testcluster.Mentions([]string{fmt.Sprint(err)}, "no answer", "service pending jobs")
		})
	})
}
