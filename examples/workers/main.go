// Workers is a node whose tasks run in other programs: the Go program in the folder worker, and worker.py.
package main

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/examples/workers/internal/tasks"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Report is the result of a run.
type Report struct{ Words, Bytes int }

var (
	publish    = workflow.Workflow[string, Report]{Service: "reports", Name: "publish"}
	countWords = typed.Task[string, int]{Service: "reports", Name: "count-words"}
	announce   = typed.Task[Report, struct{}]{Service: "reports", Name: "announce", AtMostOnce: true}
)

func service(onAnnounce func(context.Context, typed.Run, Report) (struct{}, error)) ringcore.Service {
	return workflow.Service("reports", publish.By(onPublish), announce.By(onAnnounce),
		tasks.Render.Remote().Allow(), tasks.Compress.Remote().Allow(), countWords.Remote().Allow())
}

func onPublish(w *workflow.Run, text string) (r Report, _ error) {
	file, err := workflow.Do(w, tasks.Render, text).Wait() // on any worker
	if err != nil {
		return r, err
	}
	r.Bytes, err = workflow.Do(w, tasks.Compress.Queue(file.Host), file).Wait() // on the machine that has the file
	if err != nil {
		return r, err
	}
	r.Words, err = workflow.Do(w, countWords, text).Wait()
	if err != nil {
		return r, err
	}
	err = workflow.Do(w, announce, r).Err()
	if errors.Is(err, typed.ErrMayHaveRun) {
		return r, nil // a missing announcement is better than two
	}
	return r, err
}

// logReport stands for a call of a system that takes no idempotency key, such as a mail server.
func logReport(ctx context.Context, _ typed.Run, r Report) (struct{}, error) {
	typed.Logger(ctx).Info("published", "words", r.Words, "bytes", r.Bytes)
	return struct{}{}, nil
}

func main() {
	cli.Main(ringcore.Config{Services: []ringcore.Service{service(logReport)}, WithoutKV: true})
}
