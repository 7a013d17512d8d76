package console_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// TestConsoleWorkers finds a worker, its try, and a task whose queue has no worker.
func TestConsoleWorkers(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	clip := workflow.Workflow[string, int]{Service: "media", Name: "clip"}
	encode := typed.Task[int, int]{Service: "media", Name: "encode", Heartbeat: time.Hour}
	media := workflow.Service("media", encode.Remote(), clip.By(func(w *workflow.Run, queue string) (int, error) {
		return workflow.Do(w, encode.Queue(queue), 0).Wait()
	}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{media}})
	var working sync.WaitGroup
	t.Cleanup(working.Wait)
	working.Go(func() {
		cfg := worker.Config{
			Endpoints: []string{"http://" + n.Info().HTTPAddr}, Name: "<gpu>", Slots: 2, Queues: []string{"paris"}, Grace: -1,
			Logger: slog.New(slog.DiscardHandler),
		}
		err := worker.Run(t.Context(), cfg, encode.By(func(ctx context.Context, _ typed.Run, _ int) (int, error) {
			typed.Beat(ctx, "frame 7")
			<-ctx.Done()
			return 0, ctx.Err()
		}))
		if err != nil {
			t.Error(err)
		}
	})
	must(t, clip.Start(t.Context(), n, "near", "paris"))
	must(t, clip.Start(t.Context(), n, "far", "oslo"))

	p := openBrowser(t).open(t, url(n))
	p.has("nav li:nth-child(2)", "Runs")
	p.visit("run?service=media&key=near")
	p.has(`[aria-label="Steps"]`, "runs on worker <gpu>: frame 7")

	p.visit("service?name=media&pending=1")
	p.has(`[aria-label="Workers"]`, "<gpu>")
	p.has(`[aria-label="Workers"]`, "1 of 2")
	p.has(`[aria-label="Tasks without a worker"]`, "oslo")
	p.has(`[aria-label="Pending calls"]`, "queue paris")
	p.has(`[aria-label="Pending calls"]`, "runs on worker <gpu>")
	review(p, "workers")
}
