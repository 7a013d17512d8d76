package base

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// Progress tells on stderr how far something is: on a terminal in one line that is drawn
// anew, else now and then. Its goroutine ends with End.
type Progress struct {
	what    string
	Begun   time.Time
	steps   int64
	Done    atomic.Int64 // of steps
	Records atomic.Int64
	Bytes   atomic.Int64

	stop   context.CancelFunc
	ticker sync.WaitGroup
}

// NewProgress begins to tell of what, which takes so many steps.
func (a *App) NewProgress(what string, steps int) *Progress {
	ctx, stop := context.WithCancel(context.Background())
	p := &Progress{what: what, Begun: time.Now(), steps: int64(steps), stop: stop}
	tell, every := a.ProgressPrinter()
	p.ticker.Go(func() {
		for system.Sleep(ctx, every) {
			tell(p.line())
		}
		Redraw(a.Err, "")
	})
	return p
}

// End stops telling. It is called once.
func (p *Progress) End() {
	p.stop()
	p.ticker.Wait()
}

// Step counts one part as done.
func (p *Progress) Step() { p.Done.Add(1) }

// Add counts records and their bytes.
func (p *Progress) Add(records, bytes int64) {
	p.Records.Add(records)
	p.Bytes.Add(bytes)
}

func (p *Progress) line() string {
	took, done := time.Since(p.Begun), p.Done.Load()
	left := "-"
	if done > 0 {
		left = (took * time.Duration(p.steps-done) / time.Duration(done)).Round(time.Second).String()
	}
	percent := 100 * float64(done) / float64(max(p.steps, 1))
	return fmt.Sprintf("%s %s %3.0f%%: %d records, %s, %s/s, %s left",
		p.what, Gauge(percent), percent, p.Records.Load(), Size(p.Bytes.Load()), Size(int64(float64(p.Bytes.Load())/took.Seconds())), left)
}

// How often progress is shown. On a terminal its line is redrawn.
const (
	terminalProgress = time.Second
	plainProgress    = 10 * time.Second
)

// ProgressPrinter is how often to say on stderr how something goes, and what says it.
func (a *App) ProgressPrinter() (tell func(line string), every time.Duration) {
	if IsTerminal(a.Err) {
		return func(line string) { Redraw(a.Err, line) }, terminalProgress
	}
	return func(line string) { a.Note("%s", line) }, plainProgress
}
