package metadata

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// fullRetry is the wait between two tries to write on a full disk.
const fullRetry = 250 * time.Millisecond

var (
	errHungDisk = errors.New("the disk has not taken the log in time")
	errRunOver  = errors.New("raft writes nothing more until it begins anew")
)

// runDisk is the storage of one run of raft. Raft does not roll back its memory when a disk write fails: a
// leader then counts voters that were never stored, and a follower believes that it still has entries that
// it deleted. So the first failed log write ends the run. keepRaft learns of it through over and restarts
// raft from the disk, as after a crash.
//
// A write that exceeds the time limit fails too. Raft sends heartbeats from other goroutines, so a leader
// with a hung disk would otherwise stay leader. The slow write, or one that lacks space, continues in the
// background, and the next run waits for it.
type runDisk struct {
	raftDisk
	limit   time.Duration
	log     *slog.Logger
	ctx     context.Context // of the run
	home    context.Context // of all runs
	writing chan struct{}   // semaphore of one around log writes, including those that timed out

	before func() error // see Config.BeforeWrite; may be nil

	writes sync.WaitGroup
	once   sync.Once
	over   chan struct{} // closed when a write has failed
	cause  error         // set before over is closed
}

func newRunDisk(run, home context.Context, d raftDisk, limit time.Duration, log *slog.Logger) *runDisk {
	return &runDisk{
		raftDisk: d, limit: limit, log: log, ctx: run, home: home, writing: make(chan struct{}, 1), over: make(chan struct{}),
	}
}

// fail ends the run, and returns err.
func (d *runDisk) fail(err error) error {
	d.once.Do(func() {
		d.cause = err
		close(d.over)
	})
	return err
}

func (d *runDisk) isOver() bool {
	select {
	case <-d.over:
		return true
	default:
		return false
	}
}

// StoreLog implements raft.LogStore.
func (d *runDisk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Raft does not change logs once they are handed over.
func (d *runDisk) StoreLogs(logs []*raft.Log) error {
	return d.write(func() error { return d.raftDisk.StoreLogs(logs) })
}

// DeleteRange implements raft.LogStore.
func (d *runDisk) DeleteRange(first, last uint64) error {
	return d.write(func() error { return d.raftDisk.DeleteRange(first, last) })
}

// write runs do, a change of the log, unless an earlier one has failed.
func (d *runDisk) write(do func() error) error {
	limit := time.NewTimer(d.limit)
	defer limit.Stop()
	select {
	case d.writing <- struct{}{}:
	case <-d.over:
		return errRunOver
	case <-limit.C:
		return d.fail(errHungDisk)
	}
	if d.isOver() {
		<-d.writing
		return errRunOver
	}
	done := make(chan error, 1)
	d.writes.Go(func() {
		defer func() { <-d.writing }()
		err := d.try(do)
		if err != nil {
			_ = d.fail(err) // before the next write begins
		}
		done <- err
		for system.IsDiskFull(err) && system.Sleep(d.home, fullRetry) {
			err = d.try(do)
		}
	})
	select {
	case err := <-done:
		return err
	case <-limit.C:
		return d.fail(errHungDisk)
	}
}

// try makes one attempt at a write.
func (d *runDisk) try(write func() error) error {
	if d.before != nil {
		if err := d.before(); err != nil {
			return system.RecoverErrno(err)
		}
	}
	return system.RecoverErrno(write())
}

// wait returns when no write is under way. Raft has stopped before.
func (d *runDisk) wait() { d.writes.Wait() }

// Set implements raft.StableStore.
func (d *runDisk) Set(key, value []byte) error {
	return d.writeStable(func() error { return d.raftDisk.Set(key, value) })
}

// SetUint64 implements raft.StableStore. Raft begins by writing the term that it has just read, 0 if there is
// none. That is skipped: it runs in the goroutine that starts raft, which writeStable must not block or end.
func (d *runDisk) SetUint64(key []byte, value uint64) error {
	if have, err := d.GetUint64(key); (err == nil || errors.Is(err, raftboltdb.ErrKeyNotFound)) && have == value {
		return nil
	}
	return d.writeStable(func() error { return d.raftDisk.SetUint64(key, value) })
}

// writeStable stores a term or a vote. Raft panics if that fails, so on a full disk it waits for
// space while the data path carries on. On any other error, or if the run is over, it exits
// raft's goroutine once the run is stopped.
func (d *runDisk) writeStable(write func() error) error {
	err := d.try(write)
	if system.IsDiskFull(err) {
		d.log.Warn("raft waits for room on the disk: the ring cannot change", "err", err)
	}
	for system.IsDiskFull(err) && system.Sleep(d.ctx, fullRetry) {
		err = d.try(write)
	}
	if err != nil {
		_ = d.fail(err) // reported through over
	}
	if d.isOver() {
		<-d.ctx.Done()
		runtime.Goexit()
	}
	return nil
}

// raft returns the current run of raft or, between runs, the stopped one, which refuses everything.
func (s *Store) raft() *raftNode { return s.run.Load() }

// beginRaft starts a run. It begins with no State but what raft's log and snapshots have;
// what the Store knows remains.
func (s *Store) beginRaft() error {
	n, err := s.home.run(&fsm{publish: s.publish, fail: s.fail, failpoints: s.failpoints, tally: s.home.tally, witness: s.cfg.Applied})
	if err == nil {
		s.run.Store(n)
	}
	return err
}

// restartPause is between two runs when the disk refuses to write, or to be read.
const restartPause = time.Second

// keepRaft begins a new run when a lost log has been replaced, and when a run could not write; see runDisk. It ends with
// the Store.
func (s *Store) keepRaft() {
	if s.home.loss != nil {
		s.replaceLostLog()
	}
	for {
		old := s.raft()
		select {
		case <-old.disk.over:
		case <-s.ctx.Done():
			return
		}
		cause := old.disk.cause
		s.log.Warn("raft stops on this node until its disk takes the log again; data is served meanwhile", "err", cause)
		s.endRun()
		if !errors.Is(cause, errHungDisk) && !system.IsDiskFull(cause) {
			system.Sleep(s.ctx, restartPause)
		}
		s.restartRaft()
	}
}

func (s *Store) endRun() {
	if err := s.raft().close(); err != nil {
		s.log.Warn("raft not closed", "err", err)
	}
}

// restartRaft returns when a new run has begun, or the Store ends. The last run may have failed on a damaged file.
func (s *Store) restartRaft() {
	for s.ctx.Err() == nil {
		err := s.checkRaftFiles(true)
		if err == nil {
			err = s.beginRaft()
		}
		if err == nil {
			s.log.Info("raft goes on from what is on the disk")
			return
		}
		s.log.Error("raft cannot begin anew", "err", err)
		system.Sleep(s.ctx, restartPause)
	}
}
