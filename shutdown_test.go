package ringcore_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestShutdownLetsTasksFinish(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		nodes           int
		delay, patience time.Duration
		finishes        bool
	}{
		"alone":           {1, 0, time.Minute, true},
		"in a cluster":    {3, 0, time.Minute, true},
		"with a delay":    {1, 8 * time.Second, time.Minute, true},
		"out of patience": {1, 8 * time.Second, time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			var began, finished atomic.Int32
			read := typed.Task[int, int]{Service: "reviews", Name: "read"}
			service := workflow.Service("reviews",
				review.By(func(w *workflow.Run, _ string) (int, error) { return workflow.Do(w, read, 0).Wait() }),
				read.By(func(ctx context.Context, _ typed.Run, _ int) (int, error) {
					began.Add(1)
					select {
					case <-time.After(5 * time.Second):
						finished.Add(1)
					case <-ctx.Done():
					}
					return 0, ctx.Err()
				}))
			cfg := ringcore.Config{Services: []ringcore.Service{service}, Partitions: 8, WithoutKV: true, ShutdownDelay: tt.delay}
			ringcoretest.Simulate(t, tt.nodes, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
				noError(t, review.Start(t.Context(), c.Node(0), "r1", ""))
				time.Sleep(time.Second)
				n := c.Leader("reviews", "r1")
				ctx, cancel := context.WithTimeout(t.Context(), tt.patience)
				defer cancel()
				signalled := time.Now()
				err := n.Shutdown(ctx)
				if (err == nil) != tt.finishes || (finished.Load() == 1) != tt.finishes {
					t.Errorf("%d tasks have finished: %v", finished.Load(), err)
				}
				want := min(max(tt.delay, 4*time.Second), tt.patience)
				if took := time.Since(signalled); (took - want).Abs() > time.Second {
					t.Errorf("it took %s, want %s", took, want)
				}
				noError(t, n.Shutdown(t.Context()))
				_, err = review.Result(t.Context(), c.Restart(n), "r1")
				noError(t, err)
				if tt.finishes && began.Load() != 1 {
					t.Errorf("the task ran %d times", began.Load())
				}
			})
		})
	}
}

func TestShutdownKeepsItsDeadlineWhenATaskIgnoresIt(t *testing.T) {
	t.Parallel()
	var returns chan struct{}
	read := typed.Task[int, int]{Service: "reviews", Name: "read"}
	service := workflow.Service("reviews",
		review.By(func(w *workflow.Run, _ string) (int, error) { return workflow.Do(w, read, 0).Wait() }),
		read.By(func(context.Context, typed.Run, int) (int, error) {
			<-returns
			return 0, nil
		}))
	cfg := ringcore.Config{Services: []ringcore.Service{service}, Partitions: 8, WithoutKV: true}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		returns = make(chan struct{})
		n := c.Node(0)
		noError(t, review.Start(t.Context(), n, "r1", ""))
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		signalled := time.Now()
		err := n.Shutdown(ctx)
		if took := time.Since(signalled); err == nil || took > 5*time.Second {
			t.Errorf("it took %s of 4 s: %v", took, err)
		}
		close(returns)
		_, err = review.Result(t.Context(), c.Restart(n), "r1")
		noError(t, err)
	})
}

func TestShutdownServesTheLastRequests(t *testing.T) {
	t.Parallel()
	n := openEmbedded(t, ringcore.Config{})
	closing := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-closing
		if ready, _ := n.Admin().Ready(); ready {
			t.Error("the node is still ready")
		}
		if err := review.Start(r.Context(), n, "last", ""); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	srv.Config.RegisterOnShutdown(func() { close(closing) })
	res, err := srv.Client().Get(srv.URL)
	noError(t, err)
	defer res.Body.Close()
	noError(t, n.Shutdown(t.Context(), srv.Config))
	<-n.Done()
}

func TestShutdownSkipsAServerThatWasNeverMade(t *testing.T) {
	t.Parallel()
	var optional *http.Server
	noError(t, openEmbedded(t, ringcore.Config{}).Shutdown(t.Context(), optional))
}
