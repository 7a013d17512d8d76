package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"hash/crc32"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	pollTimeout = work.PollTime + work.TakeTime + 2*time.Second
	// The pause after a failed poll doubles from firstPause to longestPause.
	firstPause   = 50 * time.Millisecond
	longestPause = 2 * time.Second
	// An outage is logged once it has lasted for quietTime, and then every logEvery. So a node's restart logs nothing.
	quietTime = 5 * time.Second
	logEvery  = time.Minute
)

// poller asks for the tries of one service, with one poll at a time.
type poller struct {
	w       *worker
	service string
	log     *slog.Logger
	offer   work.Poll // what all its polls have in common
	at      cursor

	busy  atomic.Int64  // slots
	freed chan struct{} // busy has fallen

	lost      []string // see work.Poll.Lost
	accepted  bool     // a poll has succeeded
	notRemote []string // the tasks of work.Assignment.NotRemote that have been logged
	outage    outage
}

// outage is a series of failed polls.
type outage struct {
	began, logged time.Time
	pause         time.Duration
}

func newPoller(w *worker, service string, tasks []string) *poller {
	p := &poller{w: w, service: service, log: w.log.With("service", service), freed: make(chan struct{}, 1)}
	p.offer = work.Poll{Worker: w.cfg.Name, Tasks: tasks, Queues: slices.Clone(w.cfg.Queues), Slots: w.cfg.Slots}
	p.at.Store(crc32.ChecksumIEEE([]byte(w.cfg.Name))) // so that workers spread over the nodes
	return p
}

// run polls until ctx ends. It fails only if a poll is invalid or unauthorized before any has succeeded.
func (p *poller) run(ctx context.Context) error {
	defer p.disown()
	for ctx.Err() == nil {
		err := p.poll(ctx, p.awaitSlots(ctx))
		status := statusOf(err)
		switch {
		case ctx.Err() != nil:
		case err == nil:
			p.noteSuccess()
		case !p.accepted && (isRejected(err) || status == http.StatusUnauthorized || status == http.StatusForbidden):
			return err
		default:
			system.Sleep(ctx, p.noteFailure(err))
		}
	}
	return nil
}

// awaitSlots returns how many slots are free. It returns 0 when a full worker must tell the nodes that it is still there.
func (p *poller) awaitSlots(ctx context.Context) int {
	free := func() int { return min(p.offer.Slots-int(p.busy.Load()), work.MaxFree) }
	if free() > 0 || p.outage.pause > 0 {
		return free()
	}
	reminder := time.NewTimer(work.PollTime)
	defer reminder.Stop()
	for free() == 0 {
		select {
		case <-p.freed:
		case <-reminder.C:
			return 0
		case <-ctx.Done():
			return 0
		}
	}
	return free()
}

func (p *poller) release() {
	p.busy.Add(-1)
	select {
	case p.freed <- struct{}{}:
	default:
	}
}

var errLate = errors.New("the reply to a poll has come so late that its tries were given back")

// poll sends one poll, and starts its tries.
func (p *poller) poll(ctx context.Context, free int) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	poll := p.offer
	poll.Free = free
	poll.ID = rand.Text()
	poll.Lost = p.lost
	var assigned work.Assignment
	sent := time.Now()
	err := p.w.client.post(ctx, &p.at, pollTimeout, p.service, "poll", &poll, &assigned)
	if err == nil {
		p.lost = nil
		err = ctx.Err()
	}
	isOver := func(t work.Try) bool { return time.Since(sent) >= work.Duration(t.LeaseMS) }
	if err == nil && slices.ContainsFunc(assigned.Tries, isOver) {
		err = errLate
	}
	if err != nil {
		if free > 0 && !wasUnsent(err) && statusOf(err)/100 != 4 {
			p.lost = append(p.lost[max(len(p.lost)+1-work.MaxLost, 0):], poll.ID)
		}
		return err
	}
	for i := range assigned.Tries {
		p.busy.Add(1)
		p.start(&assigned.Tries[i], sent)
	}
	p.logNotRemote(assigned.NotRemote)
	if len(assigned.Tries) == 0 { // that node may be cut off from those that have work
		p.at.Add(1)
	}
	return nil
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

// disown reports the polls that the worker's stop has cut short as lost, so that their tries start elsewhere at once.
func (p *poller) disown() {
	if len(p.lost) == 0 {
		return
	}
	poll := p.offer
	poll.Lost = p.lost
	for range 2 {
		if err := p.w.client.post(p.w.process, &p.at, time.Second, p.service, "poll", &poll, new(work.Assignment)); err == nil {
			return
		}
	}
}

func (p *poller) noteSuccess() {
	if !p.accepted || !p.outage.logged.IsZero() {
		p.log.Info("the nodes accept this worker, and hand it those of its tasks that they list as Remote", "tasks", p.offer.Tasks, "queues", p.offer.Queues)
	}
	p.accepted = true
	p.outage = outage{}
}

// noteFailure returns the pause before the next poll.
func (p *poller) noteFailure(err error) time.Duration {
	o := &p.outage
	if o.began.IsZero() {
		o.began = time.Now()
	}
	isNews := !p.accepted || time.Since(o.began) >= quietTime
	if isNews && time.Since(o.logged) >= logEvery {
		o.logged = time.Now()
		p.log.Warn("no tasks can be fetched; the worker keeps asking", "for", time.Since(o.began).Round(time.Second), "err", err)
	}
	o.pause = min(max(2*o.pause, firstPause), longestPause)
	return o.pause
}
