package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	pollTimeout = work.PollTime + work.TakeTime + 2*time.Second
	// probeTimeout is for a poll that asks for no tries, which a node answers at once.
	probeTimeout = 6 * time.Second
	// The pause after a failed poll doubles from firstPause to longestPause.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	// An outage is logged once it has lasted for quietTime, and then every logEvery. So a node's restart logs nothing.
	quietTime = 5 * time.Second
	logEvery  = time.Minute
	// refusalTime is how long the nodes must refuse the token before Run gives up. It outlasts the minute or so that Kubernetes
	// takes to update a mounted secret.
	refusalTime = 2 * time.Minute
	// catchUpTime is the longest that polls wait for outcomes after an outage.
	catchUpTime = 10 * time.Second
)

// poller asks for the tries of one service, with one poll at a time.
type poller struct {
	w       *worker
	service string
	log     *slog.Logger
	offer   work.Poll // what all its polls have in common
	at      cursor
	slots   *slots
	open    atomic.Int64 // tries that are still reported on
	stopped atomic.Bool  // it polls no more
	ignored ignored
	courier courier

	lost        []string  // see work.Poll.Lost
	answered    time.Time // when a poll has last succeeded; zero if none has
	metRelease9 time.Time // when a node has last refused a field that release 9 lacks
	notRemote   []string  // the tasks of work.Assignment.NotRemote that have been logged
	outage      outage
	trips       trips
}

// outage is a series of failed polls.
type outage struct {
	began, logged time.Time
	pause         time.Duration

	firstRefusal, lastRefusal time.Time // of the token, by nodes
}

func newPoller(w *worker, service string, tasks []string) *poller {
	p := &poller{w: w, service: service, log: w.log.With("service", service), slots: newSlots(w.cfg.Slots)}
	p.offer = work.Poll{Worker: w.cfg.Name, Tasks: tasks, Queues: slices.Clone(w.cfg.Queues), Slots: w.cfg.Slots}
	p.courier.p = p
	p.at.Store(crc32.ChecksumIEEE([]byte(w.cfg.Name))) // so that workers spread over the nodes
	return p
}

// run polls until ctx ends, or until it is of no use.
func (p *poller) run(ctx context.Context) error {
	defer p.disown()
	defer p.stopped.Store(true)
	for {
		free := p.awaitSlots(ctx)
		if byTask, all := p.slots.hanging(); all > p.slots.total {
			return fmt.Errorf("%d functions hang, which is more than the %d Slots (by task: %v): "+
				"have them return when their context ends, and start the worker again", all, p.slots.total, byTask)
		}
		cutOff := p.isCutOff()
		if cutOff {
			free = 0
		}
		err := p.poll(ctx, free)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			if err := p.pauseAfter(ctx, err); err != nil {
				return err
			}
		case cutOff:
			p.noteSuccess()
			p.awaitOutcomes(ctx)
		default:
			p.noteSuccess()
		}
	}
}

// isCutOff reports whether the nodes may have given up some of the worker's tries. A poll for tries might then start the next try
// of a task whose success is still on its way.
func (p *poller) isCutOff() bool { return p.open.Load() > 0 && time.Since(p.answered) >= work.Lease }

// awaitOutcomes waits until all open tries are those of functions that run.
func (p *poller) awaitOutcomes(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	for ctx.Err() == nil && int(p.open.Load()) > p.slots.running() {
		system.Sleep(ctx, shortestPause)
	}
}

// awaitSlots returns how many slots are free. It returns 0 when a full worker must tell the nodes that it is still there.
func (p *poller) awaitSlots(ctx context.Context) int {
	free := func() int { return min(p.slots.free(), work.MaxFree) }
	if free() > 0 || p.outage.pause > 0 {
		return free()
	}
	reminder := time.NewTimer(work.PollTime)
	defer reminder.Stop()
	for free() == 0 {
		select {
		case <-p.slots.changed:
		case <-reminder.C:
			return 0
		case <-ctx.Done():
			return 0
		}
	}
	return free()
}

// request returns a poll for so many tries.
func (p *poller) request(free int) *work.Poll {
	poll := p.offer
	poll.Free = free
	poll.ID = rand.Text()
	poll.Lost = p.lost
	if time.Since(p.metRelease9) >= logEvery {
		poll.Hung, _ = p.slots.hanging()
		poll.Ignored = p.ignored.untold()
	}
	return &poll
}

var errLate = errors.New("the reply to a poll has come so late that its tries were given back")

// poll sends one poll, and starts its tries.
func (p *poller) poll(ctx context.Context, free int) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	poll := p.request(free)
	timeout := pollTimeout
	if free == 0 {
		timeout = probeTimeout
	}
	var assigned work.Assignment
	sent := time.Now()
	err := p.w.client.post(ctx, &p.at, timeout, p.service, "poll", poll, &assigned)
	if err == nil {
		p.lost = nil
		p.ignored.noteTold(poll.Ignored)
		err = ctx.Err()
	}
	isOver := func(t work.Try) bool { return time.Since(sent) >= work.Duration(t.LeaseMS) }
	if err == nil && (slices.ContainsFunc(assigned.Tries, isOver) || p.trips.isLate(assigned.Tries, time.Since(sent))) {
		err = errLate
	}
	if err != nil {
		p.noteLost(poll, err)
		return err
	}
	if len(assigned.Tries) > 0 {
		p.courier.usable.Store(assigned.SharesReports)
	}
	for i := range assigned.Tries {
		p.start(&assigned.Tries[i], sent)
	}
	p.logNotRemote(assigned.NotRemote)
	if len(assigned.Tries) == 0 { // that node may be cut off from those that have work
		p.at.Add(1)
	}
	if len(assigned.Tries) == 0 && free > 0 { // a node waits for tries, but a proxy's 204 comes at once
		system.Sleep(ctx, retryPause-time.Since(sent))
	}
	return nil
}

// noteLost learns from a poll that has failed.
func (p *poller) noteLost(poll *work.Poll, err error) {
	if blameOf(err) == onNode && strings.Contains(err.Error(), "there is no field") {
		p.metRelease9 = time.Now()
	}
	if poll.Free == 0 || hadNoEffect(err) {
		return
	}
	if len(p.lost) == work.MaxLost { // the first and the last polls of an outage are those that may have reached a node
		p.lost = slices.Delete(p.lost, work.MaxLost/2, work.MaxLost/2+1)
	}
	p.lost = append(p.lost, poll.ID)
}

// logNotRemote warns once of each task.
func (p *poller) logNotRemote(tasks []string) {
	for _, task := range tasks {
		if !slices.Contains(p.notRemote, task) {
			p.notRemote = append(p.notRemote, task)
			p.log.Warn("the worker has a task that a node does not list as Remote: unless a deploy of the nodes is to follow, "+
				"check the task's Name, and list Remote there instead of By", "task", task)
		}
	}
}

// disown reports the lost polls at once, so that their tries start elsewhere.
func (p *poller) disown() {
	for attempt := 0; attempt < 3 && len(p.lost) > 0; attempt++ {
		if err := p.w.client.post(p.w.process, &p.at, time.Second, p.service, "poll", p.request(0), new(work.Assignment)); err == nil {
			p.lost = nil
		}
	}
}

func (p *poller) noteSuccess() {
	if p.answered.IsZero() || !p.outage.logged.IsZero() {
		p.log.Info("the nodes accept this worker, and hand it those of its tasks that they list as Remote", "tasks", p.offer.Tasks, "queues", p.offer.Queues)
	}
	p.answered = time.Now()
	p.outage = outage{}
}

// pauseAfter pauses after a failed poll. It returns an error if the worker should give up instead.
func (p *poller) pauseAfter(ctx context.Context, failure error) error {
	o := &p.outage
	switch blameOf(failure) {
	case onBody:
		if p.answered.IsZero() {
			return failure
		}
	case onToken:
		if refused := o.noteRefusal(); refused >= refusalTime && p.w.running() == 0 {
			return fmt.Errorf("for %v, %w. Give the worker the current token of a user with the role worker",
				refused.Round(time.Second), failure)
		}
	}
	if o.began.IsZero() {
		o.began = time.Now()
		if errors.Is(failure, context.DeadlineExceeded) { // the next poll may meet the same silent node, and then tell too late
			p.disown()
		}
	}
	isNews := p.answered.IsZero() || time.Since(o.began) >= quietTime
	if isNews && time.Since(o.logged) >= logEvery {
		o.logged = time.Now()
		p.log.Warn("no tasks can be fetched; the worker keeps asking", "for", time.Since(o.began).Round(time.Second), "err", failure)
	}
	o.pause = min(max(2*o.pause, firstPause), longestPause)
	system.Sleep(ctx, o.pause)
	return nil
}

// noteRefusal returns for how long the nodes have refused the token. A long time without any answer does not count.
func (o *outage) noteRefusal() time.Duration {
	if time.Since(o.lastRefusal) > refusalTime/2 {
		o.firstRefusal = time.Now()
	}
	o.lastRefusal = time.Now()
	return time.Since(o.firstRefusal)
}
