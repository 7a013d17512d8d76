package matrix

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// quotes is the workload of a call's options. A quote asks three suppliers at once, each with the patience that its order names.
// One stalls at first, one always fails, and one has no worker. The quote then enters in the books what has come of that.
type quotes struct {
	*trial
	started ledger

	mu       sync.Mutex
	overruns map[int]time.Duration // by quote: the longest that a try has begun after the end of its Within
}

const (
	quotesBook book = "quotes"

	quoteBound = 35 * time.Second
	// clockSlack is how far the cluster's time may be from the test's.
	clockSlack = time.Second
)

type quote struct {
	Number   int
	Account  string // the key that has its entry
	Patience time.Duration
	Asked    time.Time // set by the workflow
}

var (
	askAround  = workflow.Workflow[quote, none]{Service: string(quotesBook), Name: "ask-around"}
	enterQuote = typed.Command[entry, none]{Service: string(quotesBook), Name: "enter-quote", Internal: true}

	askStalling = typed.Task[quote, none]{Service: string(quotesBook), Name: "ask-stalling", Retry: typed.Retry{Tries: 1}}
	askFailing  = typed.Task[quote, none]{Service: string(quotesBook), Name: "ask-failing", Retry: typed.Retry{For: typed.Forever}}
	askUnserved = typed.Task[quote, none]{Service: string(quotesBook), Name: "ask-unserved"}
)

func newQuotes(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(quotesBook))
	return &quotes{trial: tr, started: ledger{what: "quote"}, overruns: make(map[int]time.Duration)}
}

func (qs *quotes) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	parts := []workflow.Part{
		askAround.By(onAskAround), enterQuote.By(onBookStep), askStalling.By(onAskStalling), askFailing.By(qs.onAskFailing), askUnserved.Remote(),
	}
	for _, method := range quotesBook.methods() {
		parts = append(parts, method)
	}
	return []ringcore.Service{workflow.Service(string(quotesBook), parts...)}
}

func onAskAround(w *workflow.Run, q quote) (none, error) {
	q.Asked = w.Now()
	bounded := typed.TaskOptions{Within: q.Patience}
	failing := workflow.Do(w, askFailing.With(bounded), q)
	stalling := workflow.Do(w, askStalling.With(typed.TaskOptions{Timeout: q.Patience, Retry: typed.Retry{For: typed.Forever}}), q)
	unserved, err := workflow.Each(w, askUnserved.With(bounded), []quote{q}, workflow.Pace{})
	if err != nil {
		return none{}, err
	}
	took := w.Now().Sub(q.Asked)
	e := entry{What: "quote", Number: q.Number}
	switch {
	case !errors.Is(failing.Err(), typed.ErrExpired) || !errors.Is(unserved[0].Err, typed.ErrExpired) || stalling.Err() != nil:
		e.Detail = fmt.Sprintf("has the outcomes %v, %v and %v", failing.Err(), unserved[0].Err, stalling.Err())
	case took < q.Patience:
		e.Detail = fmt.Sprintf("has expired after %v of %v", took, q.Patience)
	}
	return none{}, workflow.Call(w, enterQuote, q.Account, e).Err()
}

func onAskStalling(ctx context.Context, run typed.Run, _ quote) (none, error) {
	if run.Attempt == 1 {
		<-ctx.Done()
	}
	return none{}, ctx.Err()
}

func (qs *quotes) onAskFailing(_ context.Context, _ typed.Run, q quote) (none, error) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.overruns[q.Number] = max(qs.overruns[q.Number], time.Since(q.Asked)-q.Patience)
	return none{}, errors.New("the supplier is down")
}

func (qs *quotes) start() {
	qs.every(3*time.Second, func() {
		qs.started.place(0, func(number int) error {
			q := quote{Number: number, Account: qs.key(), Patience: testcluster.Between(qs.rand, 2*time.Second, 6*time.Second)}
			return qs.call(func(ctx context.Context, on *node.Node) error {
				return askAround.Start(ctx, on, fmt.Sprint("quote ", number), q)
			})
		})
	})
}

func (qs *quotes) judge() []complaint {
	var cs complaints
	entries, ok := qs.read(quotesBook, &cs, &qs.started)
	if !ok {
		return cs.list()
	}
	s := qs.standards(string(quotesBook), quoteBound, always(qs.mayStop()))
	s.missing = isStuck
	qs.started.judge(s, &cs)

	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, e := range entries {
		if e.Detail != "" {
			cs.add(isWrong, "quote %d %s", e.Number, e.Detail)
		}
		if overrun := qs.overruns[e.Number]; overrun > clockSlack {
			cs.add(isExceeded, "a try of quote %d has begun %v after the end of its Within", e.Number, overrun)
		}
	}
	return cs.list()
}
