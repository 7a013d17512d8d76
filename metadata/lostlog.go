package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Raft never runs with an empty log under an ID that has been used. Such a node would break raft in two ways:
//
//   - It has forgotten what it acknowledged, and grants any vote. A former voter that returns with an old configuration
//     needs only that vote to lead without the committed entries.
//   - It catches up from entry 1, and raft obeys the newest configuration that has arrived. For the founder that is "I am the
//     only voter". If its link fails just then, it elects itself, and later overwrites the logs of the others.
//
// So a node whose log is lost starts from a snapshot that was taken after its removal:
//
//	lost ─ asks the leader ─▶ removal committed ─▶ snapshot taken ─▶ snapshot stored ─ enlisted, promoted ─▶ voter
//
// While it is lost, raft runs without a log and takes no connection, so the node neither votes nor acknowledges. It serves
// its data, and learns the State by watching.
//
// Why that is safe. Call the node X, and let the leader commit X's removal in term T. X has been silent since before it
// asked, so up to that commit this is a run of raft in which X has crashed. By raft's own proof, the snapshot then has every
// entry that X has helped to commit, and every later leader needs those. With the snapshot, X keeps its forgotten promises
// towards each configuration that any node may still hold:
//
//   - X itself holds none from before its removal. Raft reads only the entries after the snapshot, and no leader of term T
//     or later has reason to send earlier ones. X refuses the leaders of earlier terms, since it begins in term T. An older
//     snapshot may still be under way, but the folder never takes one. So X campaigns only after it has been promoted again.
//   - A node that holds an older configuration, which may still count X as a voter, lacks the removal. Its log ends before
//     X's snapshot, so X refuses it its vote, as X's old log would have.
//   - A vote that X cast before the loss went to a candidate without the removal, which can no longer win. So it does no harm
//     if X votes a second time in that term.
//   - A node that holds a newer configuration counts X only after its promotion, for which X's new log vouches as any other.
//
// A leader that has been deposed cannot commit the removal, and so sends no snapshot. Without a majority of the other voters
// the node stays lost, and the way out is a recovery. It also stays lost while it or the leader runs release 8 or earlier.

// The reasons for which a log with intact files counts as lost.
var (
	errEarlyLog   = errors.New("ends at a time when this node was the only voter, and lacks what was committed since")
	errUnverified = errors.New("is behind the cluster's metadata, and an earlier release may have emptied it")
)

// judgeLog returns why the node self must not run raft with the log h. st is from its state.json.
//
// A log may lag behind the State, which also arrives by other ways. But it does not lag on the only voter, since no entry is
// committed without that one. And a log that release 8 has emptied looks just like that of a node which has not voted yet, or
// not for long. So unless both the log and the State call the node a voter, such a log is replaced once.
func judgeLog(h *raftfiles.History, st *State, self ring.NodeID) error {
	voters, flagged := h.Voters(), voterFlags(st)
	var doubt error
	switch {
	case slices.Equal(voters, []string{string(self)}):
		if !slices.Equal(flagged, []ring.NodeID{self}) { // else nobody could replace the log, and takeOver checks it
			doubt = errEarlyLog
		}
	case h.Whole() || st.founded(self):
	case !slices.Contains(voters, string(self)) || !slices.Contains(flagged, self):
		doubt = errUnverified
	}
	if doubt == nil {
		return nil
	}
	logged, err := replay(h.Replay)
	if err != nil || logged != nil && logged.Epoch >= st.Epoch { // raft reports the same error when it starts
		return nil //nolint:nilerr // see above
	}
	return doubt
}

// LostLog returns why this node takes no part in raft, naming the file. It is nil unless raft's log is lost. It is also nil
// for a log that is merely unverified, as long as raft has no use for this node.
func (s *Store) LostLog() error {
	self, _ := s.State().Member(s.self)
	needed := self.Voter || s.home.called.Load()
	if s.home.files.Load() != nil || errors.Is(s.home.loss, errUnverified) && !needed {
		return nil
	}
	return s.home.loss
}

// replaceBackoff is the wait after a request for a new log has failed. Each request adds entries to the leader's log.
var replaceBackoff = system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}

// replaceLostLog returns when raft runs with a new log, or the Store ends.
func (s *Store) replaceLostLog() {
	level := slog.LevelInfo
	if s.LostLog() != nil {
		level = slog.LevelError
	}
	s.log.Log(s.ctx, level, "this node takes no part in raft until raft's leader has given it a new log; data is served meanwhile. "+
		"If ringcore cluster status names this node for over a minute, follow its advice", "err", s.home.loss)
	replacement := s.awaitReplacement()
	if replacement == nil {
		return
	}
	files, err := raftfiles.Replace(s.home.folder, replacement)
	for err != nil {
		s.log.Error("raft's lost log cannot be replaced", "err", err)
		if !system.Sleep(s.ctx, restartPause) {
			return
		}
		files, err = raftfiles.Replace(s.home.folder, replacement)
	}
	s.endRun()
	s.home.files.Store(files)
	s.log.Log(s.ctx, min(level, slog.LevelWarn), "raft's log was replaced by the leader's snapshot", "index", replacement.Snapshot.Index)
	s.restartRaft()
}

// awaitReplacement asks raft's leader for a new log until it gets one. It returns nil if the Store ends first.
func (s *Store) awaitReplacement() *raftfiles.Replacement {
	for fails := 0; ; {
		pause := s.waits.tick
		if leader, ok := s.replacingLeader(); ok {
			replacement, err := s.askForReplacement(leader)
			if err == nil {
				return replacement
			}
			s.log.Debug("raft's log is not replaced yet", "peer", leader, "err", err)
			pause = replaceBackoff.Delay(fails)
			fails++
		}
		if !system.Sleep(s.ctx, pause) {
			return nil
		}
	}
}

// replacingLeader returns raft's leader, if one is known that can replace a log.
func (s *Store) replacingLeader() (ring.NodeID, bool) {
	id, _ := s.Leader()
	leader, known := s.State().Member(id)
	return id, known && id != s.self && s.cfg.Up(id) && leader.Can(membercaps.LogReplacement) > 0
}

// replaceTimeout bounds one request for a new log. The leader commits three entries and writes a snapshot for it.
func (s *Store) replaceTimeout() time.Duration { return 4 * s.waits.rpc }

func (s *Store) askForReplacement(leader ring.NodeID) (*raftfiles.Replacement, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.replaceTimeout())
	defer cancel()
	var r watchReply
	if err := s.callWithin(ctx, leader, wire.OpWatch, watchCall{Probe: true, Replace: true}, &r); err != nil {
		return nil, err
	}
	if r.Replacement == nil {
		return nil, errors.New("the leader has sent no snapshot")
	}
	return r.Replacement, r.Replacement.Check(string(s.self))
}

// serveReplace returns the new log for a member that has lost its own; nil if this node cannot supply one now.
func (s *Store) serveReplace(ctx context.Context, id ring.NodeID) *raftfiles.Replacement {
	if id == s.self || !s.State().Current(id) { // a snapshot has the cluster's secrets
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.replaceTimeout())
	defer cancel()
	s.governing.Lock() // else govern would enlist the node again before the snapshot
	defer s.governing.Unlock()
	replacement, err := s.snapshotWithout(ctx, id)
	if err != nil {
		s.log.Info("a node waits for a new log of raft", "node", id, "err", err)
		return nil
	}
	s.log.Info("a node gets a new log of raft", "node", id, "index", replacement.Snapshot.Index)
	return replacement
}

// snapshotWithout takes a node out of raft's configuration, and returns a snapshot that includes that change. Raft commits a
// configuration even if the node was not in the last one, which proves that this node still leads.
func (s *Store) snapshotWithout(ctx context.Context, id ring.NodeID) (*raftfiles.Replacement, error) {
	if err := errors.Join(ctx.Err(), s.awaitTakeOver(ctx)); err != nil {
		return nil, err
	}
	r := s.raft()
	voters, _, err := r.servers()
	if err != nil {
		return nil, err
	}
	// The State says first that the node does not vote. Status and recovery go by that, and must not count on a node that raft
	// has removed. It also keeps a leader without a majority from appending the removal, which would bar the node even if its
	// volume came back.
	if _, err := r.propose(ctx, votersCommand(without(voters, []ring.NodeID{id}))); err != nil {
		return nil, fmt.Errorf("note the voters: %w", err)
	}
	if err := r.await(ctx, r.RemoveServer(raft.ServerID(id), 0, s.waits.rpc)); err != nil {
		return nil, fmt.Errorf("remove it: %w", err)
	}
	// Raft refuses a snapshot until it has applied an entry after the newest configuration.
	if err := r.await(ctx, r.Barrier(s.waits.rpc)); err != nil {
		return nil, fmt.Errorf("apply the removal: %w", err)
	}
	if err := r.await(ctx, r.Snapshot()); err != nil {
		return nil, fmt.Errorf("take a snapshot: %w", err)
	}
	return s.home.files.Load().Replacement()
}
