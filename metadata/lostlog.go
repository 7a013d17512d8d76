package metadata

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A node that has lost raft's log cannot simply start with an empty one. Say n1 leads and commits an entry with n3 alone.
// If n3 forgets that entry, it votes for n2, which lacks it too, and n2 commits another in its place: the metadata has
// two histories. So such a node comes back as a new server:
//
//	lost ─ the leader commits its removal ─▶ empty log ─ enlisted, caught up, promoted, as any member ─▶ voter
//
// While it is lost, raft runs without a log and takes no connection, so the node neither votes nor acknowledges. It serves
// its data, and learns the State by watching. The removal is committed by a majority of the other voters, one of which is
// then in every majority that could elect a leader. That one refuses each candidate whose log lacks a committed entry.
//
// Without that majority the node stays lost, and the way out is a recovery. A leader of a release before 8 ignores the
// request, so the node waits for a newer one.

// LostLog returns why this node takes no part in raft, naming the file. It is nil unless raft's log is lost.
func (s *Store) LostLog() error {
	if s.home.files.Load() != nil {
		return nil
	}
	return s.home.loss
}

// replaceLostLog returns when raft runs with a new log, or the Store ends.
func (s *Store) replaceLostLog() {
	s.log.Error("this node takes no part in raft until a majority of the other voters has given it a new log; data is served meanwhile. "+
		"If that takes over a minute, see ringcore cluster status", "err", s.home.loss)
	for try := 0; !s.askForRemoval(); try++ {
		if !system.Sleep(s.ctx, backoff.Delay(try)) {
			return
		}
	}
	files, err := raftfiles.Reset(s.home.folder)
	for err != nil {
		s.log.Error("raft's lost log cannot be replaced", "err", err)
		if !system.Sleep(s.ctx, restartPause) {
			return
		}
		files, err = raftfiles.Reset(s.home.folder)
	}
	s.endRun()
	s.home.files.Store(files)
	s.log.Warn("raft's lost log was replaced: this node gets the entries from the leader")
	s.restartRaft()
}

// askForRemoval reports whether the leader has committed a configuration without this node.
func (s *Store) askForRemoval() bool {
	leader, known := s.Leader()
	if !known || leader == s.self {
		return false
	}
	var r watchReply
	err := s.call(s.ctx, leader, wire.OpWatch, watchCall{Probe: true, Remove: true}, &r)
	return err == nil && r.Removed
}

// serveRemove takes a node out of raft's configuration, and reports whether that is committed. Raft commits a
// configuration even if the node was not in the last one, which proves that this node still leads.
func (s *Store) serveRemove(ctx context.Context, id ring.NodeID) bool {
	r := s.raft()
	if id == s.self || !r.leads() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.waits.rpc)
	defer cancel()
	if err := r.await(ctx, r.RemoveServer(raft.ServerID(id), 0, s.waits.rpc)); err != nil {
		s.log.Info("a node that has lost raft's log is not removed yet", "node", id, "err", err)
		return false
	}
	s.log.Warn("a node has lost raft's log, and votes again when it has a new one", "node", id)
	return true
}
