package metadata

import (
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/system"
)

// raft returns the current run of raft or, between runs, the stopped one, which refuses everything.
func (s *Store) raft() *raftNode { return s.run.Load() }

// beginRaft starts a run. It begins with no State but what raft's log and snapshots have;
// what the Store knows remains.
func (s *Store) beginRaft() error {
	n, err := s.home.run(&fsm{publish: s.publish, fail: s.fail, failpoints: s.failpoints, tally: s.home.tally})
	if err == nil {
		s.run.Store(n)
	}
	return err
}

// restartPause is between two runs when the disk refuses to write, or to be read.
const restartPause = time.Second

// keepRaft begins a new run when one could not write; see runDisk. It ends with the Store.
func (s *Store) keepRaft() {
	for {
		old := s.raft()
		select {
		case <-old.disk.over:
		case <-s.ctx.Done():
			return
		}
		cause := old.disk.cause
		s.log.Warn("raft stops on this node until its disk takes the log again; data is served meanwhile", "err", cause)
		if err := old.close(); err != nil {
			s.log.Warn("raft not closed", "err", err)
		}
		if !errors.Is(cause, errHungDisk) && !system.IsDiskFull(cause) {
			system.Sleep(s.ctx, restartPause)
		}
		for s.ctx.Err() == nil {
			err := s.beginRaft()
			if err == nil {
				s.log.Info("raft goes on from what is on the disk")
				break
			}
			s.log.Error("raft cannot begin anew", "err", err)
			system.Sleep(s.ctx, restartPause)
		}
	}
}
