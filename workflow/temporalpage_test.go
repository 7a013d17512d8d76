package workflow_test

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Here Ringcore does what a user of Temporal would not expect, and the page for such users must say so.

func wantTemporalPageToSay(t *testing.T, texts ...string) {
	t.Helper()
	page, err := os.ReadFile("../docs/learn/coming-from-temporal.md")
	must(t, err)
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), text) {
			t.Errorf("the page does not say %q", text)
		}
	}
}

func TestTemporalPageHasASignalWithStartThatReplacesAnEndedRun(t *testing.T) {
	sendOrStart := typed.Command[map[string]any, none]{Service: "flows", Name: "job.send-or-start"}
	tellOfJobs(t, readsOne, func(t *testing.T, s story, _ *provider) {
		for n := 1; n <= 2; n++ {
			_, err := sendOrStart.Do(t.Context(), s.Node(0), "job", map[string]any{"signal": number.Name, "value": n, "args": jobWaits})
			must(t, err)
			s.wantJob(n, nil)
		}
	})
	wantTemporalPageToSay(t, "workflow.SendOrStart(")
}

func TestTemporalPageSaysThatOneTryMayRunTwice(t *testing.T) {
	once := typed.Task[int, int]{Service: "flows", Name: "once", Retry: typed.Retry{Tries: 1}}
	var starts atomic.Int64
	onOnce := func(ctx context.Context, _ typed.Run, _ int) (int, error) {
		if starts.Add(1) == 1 {
			<-ctx.Done()
		}
		return int(starts.Load()), ctx.Err()
	}
	fn := func(w *workflow.Run, _ int) (int, error) { return workflow.Do(w, once, 0).Wait() }
	tell(t, 1, fn, func(_ *testing.T, s story) {
		s.start("a", 0)
		time.Sleep(time.Second)
		node := s.Node(0)
		s.Kill(node)
		s.Restart(node)
		s.wantResult("a", 2, nil)
	}, once.By(onOnce))
	wantTemporalPageToSay(t, "`Tries: 1` does not mean at most once")
}

// scrambled stands for a codec that encrypts.
type scrambled struct{ typed.JSON }

func scramble(b []byte) (changed []byte) {
	for _, c := range b {
		changed = append(changed, ^c)
	}
	return changed
}

func (c scrambled) Marshal(v any) ([]byte, error) {
	b, err := c.JSON.Marshal(v)
	return scramble(b), err
}

func (c scrambled) Unmarshal(b []byte, v any) error { return c.JSON.Unmarshal(scramble(b), v) }

func TestTemporalPageSaysThatACodecLeavesAResultInClear(t *testing.T) {
	fetch := typed.Task[int, string]{Service: "flows", Name: "fetch", Codec: scrambled{}}
	fn := func(w *workflow.Run, _ int) (int, error) { return 0, workflow.Do(w, fetch, 0).Err() }
	tell(t, 1, fn, func(t *testing.T, s story) {
		s.start("a", 0)
		s.wantResult("a", 0, nil)
		stored, err := typed.Query[none, json.RawMessage]{Service: "flows", Name: "workflow.status"}.Do(t.Context(), s.Node(0), "a", none{})
		if !strings.Contains(string(stored), "hunter2") {
			t.Errorf("the run is stored as %s, %v", stored, err)
		}
	}, fetch.By(func(context.Context, typed.Run, int) (string, error) { return "hunter2", nil }))
	wantTemporalPageToSay(t, "result is stored in the journal as JSON")
}

// A timer counts as sent when it is due. Programs rely on that to stop whichever run is open at a certain time.
func TestTemporalPageSaysThatATimerCancelsTheRunThatItFinds(t *testing.T) {
	closeSoon := typed.Command[none, none]{Service: "flows", Name: "close-soon"}
	onCloseSoon := func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, job.CancelCommand().At(tx, "closing time", tx.Now().Add(time.Minute), none{})
	}
	tellOfJobs(t, readsOne, func(t *testing.T, s story, _ *provider) {
		s.startJob(jobWaits, nil)
		_, err := closeSoon.Do(t.Context(), s.Node(0), "job", none{})
		must(t, err)
		s.signal("job", 1)
		s.startJob(jobWaits, nil)
		s.Skip(2 * time.Minute)
		s.wantJobIs(workflow.Canceled)
	}, closeSoon.By(onCloseSoon))
	wantTemporalPageToSay(t, "Do not build a deadline from `CancelCommand().At`", "Timeout: time.Hour}")
}
