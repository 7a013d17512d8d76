package workflow_test

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const longestText = 960<<10 - len(`""`)

var (
	weighTask = typed.Task[string, int]{Service: "flows", Name: "weigh"}
	weighCall = typed.Command[string, int]{Service: "flows", Name: "weigh"}
)

func weighMethods() typed.Methods {
	return typed.Methods{
		weighTask.By(func(_ context.Context, _ typed.Run, text string) (int, error) { return len(text), nil }),
		weighCall.By(func(_ *ringcore.Tx, text string) (int, error) { return len(text), nil }),
	}
}

// weighs passes n bytes to the kind of step that its key names.
func weighs(w *workflow.Run, n int) (int, error) {
	text := strings.Repeat("x", n)
	if w.Key() == "call" {
		return workflow.Call(w, weighCall, "scales", text).Wait()
	}
	return workflow.Do(w, weighTask, text).Wait()
}

func TestArgumentsOfTasksAndCallsHaveALimit(t *testing.T) {
	tell(t, 1, weighs, func(_ *testing.T, s story) {
		for _, key := range []string{"task", "call"} {
			s.start(key, longestText)
			s.wantResult(key, longestText, nil)
			s.do(flow.Free, key)
			s.start(key, longestText+1)
			s.awaitState(key, workflow.Held, "over 983040")
		}
	}, weighMethods())
}

// Any two of these in one turn would be near the 2 MiB that it may write, and three beyond them.
func TestLongResultsArgumentsAndCancelsGetTurnsOfTheirOwn(t *testing.T) {
	fetch := typed.Task[none, string]{Service: "flows", Name: "fetch"}
	upload := typed.Task[string, none]{Service: "flows", Name: "upload"}
	onFetch := func(context.Context, typed.Run, none) (string, error) { return strings.Repeat("x", longestText), nil }
	onUpload := func(ctx context.Context, _ typed.Run, _ string) (none, error) {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	fn := func(w *workflow.Run, _ int) (int, error) {
		page, err := workflow.Do(w, fetch, none{}).Wait()
		for range 3 {
			workflow.Do(w, upload, page)
		}
		return 0, errors.Join(err, w.After(time.Second).Err(), errGivenUp)
	}
	tell(t, 1, fn, func(_ *testing.T, s story) {
		key := strings.Repeat("k", 8000)
		s.start(key, 0)
		s.wantResult(key, 0, errGivenUp)
	}, fetch.By(onFetch), upload.By(onUpload))
}

func TestRunInTheOldFormatTakesNoLongArguments(t *testing.T) {
	cfg := config(flow.By(weighs), weighMethods())
	cfg.Hold = map[string]int{"workflow-journal": 0}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		s := story{c, t}
		s.start("task", 300_000)
		s.awaitState("task", workflow.Held, "over 262144")
	})
}

// inHex doubles the length of a text.
type inHex struct{ typed.JSON }

func (c inHex) Marshal(v any) ([]byte, error) {
	b, err := c.JSON.Marshal(v)
	return hex.AppendEncode(nil, b), err
}

func (c inHex) Unmarshal(data []byte, v any) error {
	b, err := hex.AppendDecode(nil, data)
	return errors.Join(err, c.JSON.Unmarshal(b, v))
}

func TestArgumentsThatTheirCodecMakesTooLongHoldTheRun(t *testing.T) {
	task := typed.Task[string, int]{Service: "flows", Name: "hex", Codec: inHex{}}
	fn := func(w *workflow.Run, n int) (int, error) { return workflow.Do(w, task, strings.Repeat("x", n)).Wait() }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("fits", 300_000)
		s.wantResult("fits", 300_000, nil)
		s.start("a", 600_000)
		s.awaitState("a", workflow.Held, "over 983040")
	}, task.By(func(_ context.Context, _ typed.Run, text string) (int, error) { return len(text), nil }))
}

func TestKeyIsFreeRightAfterTheKillOfARunWithLongArguments(t *testing.T) {
	tell(t, 1, weighs, func(_ *testing.T, s story) {
		s.deployPaused(flow.By(weighs), weighMethods())
		s.Settle()
		s.start("task", 200_000)
		s.do(flow.Kill, "task")
		s.do(flow.Free, "task")
	}, weighMethods())
}
