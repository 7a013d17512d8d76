package metadata

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// raftWire wraps raft's transport for one run. It records leader contact, resumes replication as
// soon as a follower returns, closes a pipeline that a follower has rejected, and suppresses
// redundant messages.
type raftWire struct {
	*raft.NetworkTransport
	ctx      context.Context // of the run
	raft     atomic.Pointer[raft.Raft]
	contacts *contacts
	tick     time.Duration
	log      *slog.Logger

	handing atomic.Int32 // leadership transfers in progress; they wait for the replication goroutine
}

// SetHeartbeatHandler implements raft.Transport, and records leader contact. Raft's own
// LastContact will not do: a vote or stepping down also sets it.
func (w *raftWire) SetHeartbeatHandler(handle func(raft.RPC)) {
	w.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		answer := make(chan raft.RPCResponse, 1)
		handle(raft.RPC{Command: rpc.Command, Reader: rpc.Reader, RespChan: answer})
		select {
		case a := <-answer:
			if r, ok := a.Response.(*raft.AppendEntriesResponse); ok && r.Success {
				w.contacts.hear()
			}
			rpc.RespChan <- a
		default: // raft has stopped, and the connection is closed
		}
	})
}

// AppendEntries implements raft.Transport. After a failure raft backs off for up to ten seconds,
// even if the follower is back. So a failed request is retried here, as soon as the follower
// answers a heartbeat.
func (w *raftWire) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := len(req.Entries) == 0 && req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0
	for {
		*resp = raft.AppendEntriesResponse{}
		err := w.NetworkTransport.AppendEntries(id, target, req, resp)
		if err == nil {
			w.contacts.reach(id)
			if resp.Term <= req.Term {
				w.contacts.answer(id, !heartbeat && resp.Success)
			}
			return nil
		}
		if heartbeat {
			return err
		}
		if back := w.awaitReturn(id, req.Term); !back {
			return err
		}
		w.log.Debug("raft's log goes to a follower again", "to", id, "failed", err)
	}
}

// InstallSnapshot implements raft.Transport. It waits until the follower answers, to avoid raft's backoff.
func (w *raftWire) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if w.contacts.reached(id) > quietFor {
		if back := w.awaitReturn(id, req.Term); !back {
			return errAway
		}
	}
	return w.NetworkTransport.InstallSnapshot(id, target, req, resp, data)
}

var errAway = errors.New("the follower does not answer")

// awaitReturn waits until a follower answers heartbeats, as long as this node leads it in term. A refusal for a higher
// term counts too: raft ignores that in a heartbeat's reply, and learns of the term only from the request that waits here.
func (w *raftWire) awaitReturn(id raft.ServerID, term uint64) bool {
	for failed := time.Now(); ; {
		r := w.raft.Load()
		if !system.Sleep(w.ctx, w.tick) {
			return false
		}
		if w.handing.Load() > 0 || r == nil || r.State() != raft.Leader || r.CurrentTerm() != term || !follows(r, id) {
			return false
		}
		if w.contacts.reached(id) < time.Since(failed) {
			return true
		}
	}
}

// follows reports whether raft's configuration has a server.
func follows(r *raft.Raft, id raft.ServerID) bool {
	return slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}

// AppendEntriesPipeline implements raft.Transport.
func (w *raftWire) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	under, err := w.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: under, answers: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p.relays.Go(func() { p.relay(func() { w.contacts.answer(id, true) }) })
	return p, nil
}

// quietFor is how long redundant messages are suppressed. The next one restores the commit index
// of a restarted follower, and its reply renews the leader's lease.
const quietFor = 100 * time.Millisecond

// pipeline wraps the pipeline to one follower. Raft sends from one goroutine and reads replies
// only from Consumer, so it does not notice a suppressed request. Heartbeats do not use the
// pipeline.
//
// After a rejection raft stops reading replies but may keep sending, which deadlocks replication
// to that follower (hashicorp/raft#612). So a rejection closes the pipeline.
type pipeline struct {
	raft.AppendPipeline
	answers chan raft.AppendFuture
	closed  chan struct{}
	once    sync.Once
	relays  sync.WaitGroup

	committed uint64 // the commit index last sent, at the time told
	told      time.Time

	// unanswered counts the requests with entries that are under way. In a leadership transfer raft polls for their
	// outcome in a loop, which only a full pipeline slows down.
	unanswered atomic.Int32
}

// AppendEntries implements raft.AppendPipeline. It drops the repeats of an unchanged commit
// index that a leader sends every few tens of milliseconds. They would cause most of an idle
// node's wakeups.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	now := time.Now()
	switch {
	case len(req.Entries) > 0:
		p.unanswered.Add(1)
	case req.LeaderCommitIndex == p.committed && now.Sub(p.told) < quietFor && p.unanswered.Load() == 0:
		return nil, nil //nolint:nilnil // raft does not look at it
	}
	p.committed = req.LeaderCommitIndex
	p.told = now
	return p.AppendPipeline.AppendEntries(req, resp)
}

// relay hands answers to raft until one of them is a refusal.
func (p *pipeline) relay(answered func()) {
	for {
		select {
		case f := <-p.AppendPipeline.Consumer():
			refused := !f.Response().Success || f.Response().Term > f.Request().Term // or not answered
			if !refused {
				answered()
			}
			if len(f.Request().Entries) > 0 {
				p.unanswered.Add(-1)
			}
			select {
			case p.answers <- f:
			case <-p.closed:
				return
			}
			if refused {
				_ = p.AppendPipeline.Close() // never fails
				return
			}
		case <-p.closed:
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	err := p.AppendPipeline.Close()
	p.relays.Wait()
	return err
}

// contacts records the last heartbeat from a leader and, on the leader, each follower's last reply.
type contacts struct {
	mu    sync.Mutex
	heard time.Time
	peers map[raft.ServerID]time.Time // of the last reply that accepted this node as the leader

	replies map[raft.ServerID]time.Time // of the last reply, whatever its term

	offered map[raft.ServerID]bool // followers that have taken no append since they were offered leadership
}

func newContacts() *contacts {
	return &contacts{
		peers: make(map[raft.ServerID]time.Time), replies: make(map[raft.ServerID]time.Time), offered: make(map[raft.ServerID]bool),
	}
}

func (p *contacts) reach(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replies[id] = time.Now()
}

// reached is how long ago a follower has replied, also if it refused this node as its leader.
func (p *contacts) reached(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return age(p.replies[id])
}

func (p *contacts) hear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = time.Now()
}

func (p *contacts) answer(id raft.ServerID, appended bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peers[id] = time.Now()
	if appended {
		delete(p.offered, id)
	}
}

// offer notes a leadership transfer to a follower. It reports false if that has taken no append since the last one.
func (p *contacts) offer(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	again := p.offered[id]
	p.offered[id] = true
	return !again
}

// leader is how long ago this node took a leader's heartbeat.
func (p *contacts) leader() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return age(p.heard)
}

// answered is how long ago a follower has answered this node.
func (p *contacts) answered(id raft.ServerID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return age(p.peers[id])
}

// age is the time since t; math.MaxInt64 if that never was.
func age(t time.Time) time.Duration {
	if t.IsZero() {
		return math.MaxInt64
	}
	return time.Since(t)
}
