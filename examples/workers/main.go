// Workers is a node whose tasks run in other programs: the Go program in the folder worker, and worker.py.
package main

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/examples/workers/internal/tasks"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Report is the result of a run.
type Report struct{ Words, Bytes int }

var (
	publish    = workflow.Workflow[string, Report]{Service: "reports", Name: "publish", StopOnCancel: true}
	countWords = typed.Task[string, int]{Service: "reports", Name: "count-words"}
	announce   = typed.Task[Report, struct{}]{Service: "reports", Name: "announce", AtMostOnce: true}
)

func service(onAnnounce func(context.Context, typed.Run, Report) (struct{}, error)) ringcore.Service {
	return workflow.Service("reports", publish.By(onPublish), announce.By(onAnnounce),
		tasks.Render.Remote().Allow(), tasks.Compress.Remote().Allow(), countWords.Remote().Allow())
}

func onPublish(w *workflow.Run, text string) (r Report, err error) {
	r.Bytes, err = compressedSize(w, text)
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

const (
	hostPatience = 5 * time.Minute // for a worker to get round to its file
	mostRenders  = 10
)

// compressedSize renders a file and compresses it. A pod takes its files and its queue with it when it is replaced, so the run
// then begins again on another worker.
func compressedSize(w *workflow.Run, text string) (size int, err error) {
	for range mostRenders {
		size, err = renderAndCompress(w, text)
		if !errors.Is(err, typed.ErrExpired) && !errors.Is(err, tasks.ErrNoFile) {
			break
		}
	}
	return size, err
}

func renderAndCompress(w *workflow.Run, text string) (int, error) {
	file, err := workflow.Do(w, tasks.Render, text).Wait() // on any worker
	if err != nil {
		return 0, err
	}
	compress := tasks.Compress.Queue(file.Host) // on the machine that has the file
	return workflow.Do(w, compress.With(typed.TaskOptions{Within: hostPatience}), file).Wait()
}

// logReport stands for a call of a system that takes no idempotency key, such as a mail server.
func logReport(ctx context.Context, _ typed.Run, r Report) (struct{}, error) {
	typed.Logger(ctx).Info("published", "words", r.Words, "bytes", r.Bytes)
	return struct{}{}, nil
}

func main() {
	cli.Main(ringcore.Config{Services: []ringcore.Service{service(logReport)}, WithoutKV: true})
}
