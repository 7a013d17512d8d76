package overload

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// A node reports a timeout shortly before the caller's context ends.
func TestTimeoutMatchesTheErrorOfItsContext(t *testing.T) {
	withSleeper(t, func(t *testing.T, s *sleeper) {
		for i, call := range slices.Delete(s.ways, 1, 2) { // all but HTTP
			for _, method := range []string{"query", "command"} {
				if err := call(method, "k", 800*time.Millisecond, 600*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the %s of way %d: %v", method, i, err)
				}
				time.Sleep(500 * time.Millisecond)
			}
		}
	}, napsExact, napsAlone, napsQuorum)
}

func TestLongCommandCommitsIfNoReplicaMustTakeOver(t *testing.T) {
	story := func(t *testing.T, s *sleeper) {
		for i, call := range s.ways {
			s.Must(call("command", s.other, 0, time.Minute))
			time.Sleep(time.Duration(i%2) * 3 * time.Second)
			if err := call("command", "k", 6*time.Second, time.Minute); err != nil {
				t.Errorf("way %d: %v", i, err)
				time.Sleep(5 * time.Second)
			}
			s.wantRuns("the command", 1)
		}
	}
	withSleeper(t, story, napsExact, napsAlone, napsBlind)
	t.Run("one node, with a call that waits", func(t *testing.T) {
		s := new(sleeper)
		testcluster.Simulate(t, 1, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
			s.begin(t, c)
			var callers sync.WaitGroup
			for range 2 {
				callers.Go(func() {
					if err := s.ways[0]("command", "k", 6*time.Second, time.Minute); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			s.wantRuns("the handler", 2)
		}, testcluster.Services(testcluster.Service(naps, 3, s.methods())))
	})
}

func TestMessageHasAHungLeaderGiveWay(t *testing.T) {
	withSleeper(t, func(_ *testing.T, s *sleeper) {
		r := s.first.Parts().Meta.Ring()
		sender := "sender"
		for r.Locate("", []byte(sender)) == r.Locate("", []byte("k")) {
			sender += "'"
		}
		s.Must(s.ways[0]("command", s.other, 0, time.Minute))
		var hung sync.WaitGroup
		hung.Go(func() { s.wantAdvice("the command", s.ways[0]("command", s.other, 20*time.Second, time.Minute)) })
		time.Sleep(2 * time.Second)
		s.Must(s.ways[0]("later", sender, time.Millisecond, time.Minute))
		time.Sleep(15 * time.Second)
		s.wantRuns("the command or the message", 2)
		hung.Wait()
	}, napsExact)
}

func TestQueriesThatPanicOrHangSpareOtherCalls(t *testing.T) {
	const panics, hangs = 1, 2
	var release chan struct{}
	svc := typed.Service(naps,
		napCommand.By(func(tx *ringcore.Tx, _ int64) (int, error) { tx.Put(tx.Key(), []byte("x")); return 0, nil }),
		napQuery.By(func(tx *ringcore.Tx, mistake int64) (int, error) {
			switch mistake {
			case panics:
				panic("a mistake")
			case hangs:
				<-release
			}
			value, _ := tx.Get(tx.Key())
			return len(value), nil
		}),
	)
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{svc}}, func(t *testing.T, c *testcluster.Cluster) {
		release = make(chan struct{})
		defer close(release)
		on := typed.Client(c.Client(client.Config{}))
		var wrong sync.WaitGroup
		defer wrong.Wait()
		for i := range 40 {
			_, err := napCommand.Do(t.Context(), on, "k", 0)
			c.Must(err)
			if size, err := napQuery.Do(t.Context(), on, "k", 0); size != 1 || err != nil {
				t.Errorf("query %d: %d, %v", i, size, err)
			}
			for _, mistake := range []int64{panics, hangs} {
				wrong.Go(func() {
					if _, err := napQuery.Do(t.Context(), on, "k", mistake); err == nil {
						t.Errorf("mistake %d has succeeded", mistake)
					}
				})
			}
			time.Sleep(2 * time.Second)
		}
	})
}
