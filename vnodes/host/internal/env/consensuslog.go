package env

import (
	"path"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// ConsensusLog is the name of the store that has the terms, votes and entries of the exact partitions.
const ConsensusLog = "_consensus/log.bolt"

// interimLog stands in for a consensus log that is blocked after a crash, or along with all records, as when its volume or that
// of the commit log is not mounted.
//
// A damaged consensus log is usually deleted at the start. But after a crash it has acknowledged writes that are not
// applied yet, and it is whole again when that volume returns. So it stays, until the node stores records or entries
// without it. Up to then the node has no records to vote from, and its interim log has only terms, which it may forget.
// So every start deletes it.
const interimLog = "_consensus/interim.bolt"

// holdsRecords is false for the consensus log, which even a replica without records writes its terms to.
func holdsRecords(name string) bool { return path.Dir(name) != path.Dir(ConsensusLog) }

// ConsensusIdentity is what the file of the consensus log says of itself.
func (e *Env) ConsensusIdentity() storage.Identity {
	return storage.Identity{ClusterID: e.Config.ClusterID, NodeID: string(e.Node), Service: path.Dir(ConsensusLog)}
}

// dropInterim deletes an earlier run's interim log.
func (e *Env) dropInterim() error {
	names, err := e.Disk.List()
	if err != nil || !slices.Contains(names, interimLog) {
		return err
	}
	return e.Disk.Remove(interimLog)
}

func (e *Env) needsInterim() bool {
	_, awaited := e.Journal.Get(journal.LogAwaitedKey)
	return e.Disk.Corrupt()[ConsensusLog] != nil && (awaited || !e.hasIntactSlot())
}

// judgeUnapplied decides whether the records are complete without the consensus log.
//
// An exact write is acknowledged when it is in that log, and reaches the records up to a second later. So if the log is blocked
// after a crash, the slots that use it count as having lost records: they are filled from the other replicas if enough of
// those have theirs, and otherwise wait for an operator. If the log returns before it is given up, they are complete again.
func (e *Env) judgeUnapplied() error {
	_, awaited := e.Journal.Get(journal.LogAwaitedKey)
	blocked := e.Disk.Corrupt()[ConsensusLog] != nil
	switch {
	case awaited && !blocked:
		return e.trustRecordsAgain()
	case blocked && e.folder.crashed && !awaited && e.hasIntactSlot():
		return e.markUnapplied(storage.Change{Key: journal.LogAwaitedKey, Value: []byte{}})
	}
	return nil
}

// NoteDamagedLog must precede the deletion of a consensus log in which damage is found at the start. That log cannot return.
func (e *Env) NoteDamagedLog() error {
	if !e.folder.crashed {
		return nil
	}
	return e.markUnapplied()
}

// markUnapplied notes that the slots which use the consensus log may lack writes, along with further changes. Without such
// slots it changes nothing.
//
// Only a service with a count of one replica bypasses the log. The others use it on a lone node too.
func (e *Env) markUnapplied(further ...storage.Change) error {
	var changes []storage.Change
	r := e.Rings.Ring()
	for _, svc := range e.AllServices() {
		mayBeExact := svc.Info.Exact != nil || e.IsIdle(svc.Name)
		if !mayBeExact || svc.Dormant(r) || e.pinned(svc).Replicas(r) == 1 {
			continue
		}
		for p := range ring.Partition(r.Q()) { // the metadata here may not know all slots of this node yet
			key := journal.StalePrefix + svc.File(p)
			if _, stale := e.Journal.Get(key); !stale {
				changes = append(changes, storage.Change{Key: key, Value: []byte(journal.StaleUnapplied)})
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return <-e.Journal.Apply(append(changes, further...)...)
}

func (e *Env) trustRecordsAgain() error {
	changes := []storage.Change{{Key: journal.LogAwaitedKey}}
	for _, name := range e.Journal.Keys(journal.StalePrefix) {
		if why, _ := e.Journal.Get(journal.StalePrefix + name); string(why) == journal.StaleUnapplied {
			changes = append(changes, storage.Change{Key: journal.StalePrefix + name})
		}
	}
	return <-e.Journal.Apply(changes...)
}

// ConsensusFile returns the name under which the consensus log is kept at present.
func (e *Env) ConsensusFile() string {
	e.folder.marking.Lock()
	defer e.folder.marking.Unlock()
	if e.folder.keepsLog {
		return interimLog
	}
	return ConsensusLog
}

// CreateConsensusLog makes the store that ConsensusFile names.
func (e *Env) CreateConsensusLog() (_ storage.Store, err error) {
	e.folder.marking.Lock()
	defer e.folder.marking.Unlock()
	if !e.folder.keepsLog {
		return e.Storage.Create(e.ConsensusIdentity(), ConsensusLog)
	}
	e.folder.interim, err = e.Storage.Create(e.ConsensusIdentity(), interimLog)
	return e.folder.interim, err
}

func isHints(name string) bool { return path.Base(path.Dir(name)) == "hints" }

// MarkInUse must precede the first write that the node stores for one of its slots, be it as a record or as an entry of
// the consensus log. It may wait for a flush of that log.
func (e *Env) MarkInUse() error {
	if err := e.CheckFolder(); err != nil {
		return err
	}
	e.ReleaseFolder()
	if err := e.giveUpBlockedLog(); err != nil {
		return err
	}
	return e.renewMark()
}

// giveUpBlockedLog deletes the blocked consensus log, and gives the interim one its name. The journal's note under that name
// then is the new log's, so the old one is blocked again if its volume returns. Without a note it would be trusted.
func (e *Env) giveUpBlockedLog() error {
	e.folder.marking.Lock()
	defer e.folder.marking.Unlock()
	if !e.folder.keepsLog {
		return nil
	}
	if _, awaited := e.Journal.Get(journal.LogAwaitedKey); awaited { // first, or the interim log would pass for the one that has returned
		if err := <-e.Journal.Apply(storage.Change{Key: journal.LogAwaitedKey}); err != nil {
			return err
		}
	}
	err := e.Disk.Remove(ConsensusLog)
	if err == nil && e.folder.interim != nil {
		err = e.Disk.Rename(e.folder.interim, ConsensusLog)
	}
	e.folder.keepsLog = err != nil
	return err
}
