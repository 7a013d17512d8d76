package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	// reportTimeout is how long one request may take. The next does not wait for it.
	reportTimeout = 6 * time.Second
	// retryPause is the pause after a first failure, and the least time for which a report is waited for.
	retryPause    = 250 * time.Millisecond
	shortestPause = 50 * time.Millisecond
	// outcomePatience is how long an outcome is offered to the nodes, beyond the length of the try's lease.
	outcomePatience = 10 * time.Minute
)

// answer is what has come of one request with a report.
type answer struct {
	work.Ruling
	sent time.Time
	err  error
}

// insist sends report() until a node rules on it or refuses its body, or ctx ends. It sends again after each failure, which it
// passes to failed, and also whenever the last request has been open for patience().
//
// The earlier requests stay open, and the first ruling counts. A balancer sends every second or third request to a silent node,
// and a worker that waited for each of them would use up its lease. One that gave each up quickly could not work over a slow
// link. At most reportTimeout/retryPause requests are open at a time.
func (t *try) insist(ctx context.Context, report func() *work.Report, patience func() time.Duration, failed func(error)) answer {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan answer)
	send := func() {
		a := answer{sent: time.Now()}
		a.err = t.w.client.post(ctx, &t.at, reportTimeout, t.service, "report", report(), &a.Ruling)
		select {
		case answers <- a:
		case <-ctx.Done():
		}
	}
	began := time.Now()
	latest := began // when the request that is waited for was started; zero if it has failed
	requests.Go(send)
	again := time.NewTimer(patience())
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return answer{err: ctx.Err()}
		case <-again.C:
			if !latest.IsZero() {
				t.at.Add(1)
			}
			latest = time.Now()
			requests.Go(send)
			again.Reset(patience())
		case a := <-answers:
			if a.err == nil || blameOf(a.err) == onBody {
				return a
			}
			failed(a.err)
			if !latest.IsZero() && !a.sent.Before(latest) {
				latest = time.Time{}
				again.Reset(min(retryPause+time.Since(began)/10, patience(), work.ReportEvery))
			}
		}
	}
}

// keepAlive reports until ctx ends or the try no longer counts. It cancels the function when the nodes say so or its lease ends.
func (t *try) keepAlive(ctx context.Context, leaseEnd time.Time) {
	lease := time.AfterFunc(time.Until(leaseEnd), t.endLease)
	defer lease.Stop()
	patience := func() time.Duration { return max(t.pauseWithin(leaseEnd), retryPause) }
	failed := func(err error) { t.lastFailure.Store(&err) }
	var beatsHeard uint64
	report := func() *work.Report {
		r := &work.Report{Handle: t.Handle}
		if t.beats.Load() != beatsHeard || t.HeartbeatMS > 0 && t.pulse.Waiting() {
			r.Beat = new(t.pulse.Progress().Note)
		}
		return r
	}
	for system.Sleep(ctx, t.pauseWithin(leaseEnd)) {
		beats := t.beats.Load()
		a := t.insist(ctx, report, patience, failed)
		if a.err != nil {
			failed(a.err)
			continue
		}
		t.lastFailure.Store(nil)
		beatsHeard = beats
		switch a.Verdict {
		case work.Run:
			leaseEnd = a.sent.Add(work.Duration(a.LeaseMS))
			lease.Reset(time.Until(leaseEnd))
		case work.Cancel:
			lease.Stop()
			t.cancel(errCanceled)
		case work.Done:
			t.cancel(errCanceled)
			return
		}
	}
}

// endLease cancels the function, if it still runs.
func (t *try) endLease() {
	if t.ctx.Err() != nil {
		return
	}
	cause := errLeaseOver
	if last := t.lastFailure.Load(); last != nil {
		cause = fmt.Errorf("%w; the last report has failed: %v", errLeaseOver, *last)
	}
	t.Logger().Warn("try cancelled: its lease has ended", "err", cause)
	t.cancel(cause)
}

// pauseWithin returns the time until the next report. It shrinks with the lease, so that some twenty requests fit into its rest.
func (t *try) pauseWithin(leaseEnd time.Time) time.Duration {
	if t.ctx.Err() != nil {
		return work.ReportEvery
	}
	pause := min(work.ReportEvery, time.Until(leaseEnd)/8)
	if t.HeartbeatMS > 0 {
		pause = min(pause, work.Duration(t.HeartbeatMS)/3)
	}
	return max(pause, shortestPause)
}

// deliver repeats the last report until the nodes need it no more. The end of the lease does not stop it, because a success
// counts until the task has gone on without it.
func (t *try) deliver(last *work.Report) {
	ctx, cancel := context.WithTimeout(t.w.process, work.Duration(t.LeaseMS)+outcomePatience)
	defer cancel()
	began := time.Now()
	patience := func() time.Duration { return work.ReportEvery + transferTime(len(last.Result)+len(last.ResultBase64)) }
	var failure error
	warn := sync.OnceFunc(func() {
		t.Logger().Warn("the outcome of a try is not stored yet; the worker keeps sending it", "err", failure)
	})
	failed := func(err error) {
		failure = err
		t.Beat(fmt.Sprintf("it has returned, but: %v", err)) // operators see this, if smaller reports get through
		if time.Since(began) >= quietTime {
			warn()
		}
	}
	for {
		a := t.insist(ctx, func() *work.Report { return last }, patience, failed)
		switch {
		case a.err == nil && a.Verdict == work.Done, t.w.process.Err() != nil:
			return
		case a.err == nil:
			system.Sleep(ctx, retryPause)
		case blameOf(a.err) == onBody && last.Error == nil: // the work is done, and must not be repeated
			why := fmt.Sprintf("the task has run on a worker, but its result was refused: %v", a.err)
			last = &work.Report{Handle: t.Handle, Error: &work.Failure{Message: why, Permanent: true}}
		default:
			t.Logger().Error("the outcome of a try is lost, so the try fails", "err", a.err, "before", failure)
			return
		}
	}
}
