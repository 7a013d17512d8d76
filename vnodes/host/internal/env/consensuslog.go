package env

import (
	"errors"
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
const interimLog = "_consensus/interim.bolt"

// holdsRecords is false for the consensus log, which even a replica without records writes its terms to.
func holdsRecords(name string) bool { return path.Dir(name) != path.Dir(ConsensusLog) }

// ConsensusIdentity is what the file of the consensus log says of itself.
func (e *Env) ConsensusIdentity() storage.Identity {
	return storage.Identity{ClusterID: e.Config.ClusterID, NodeID: string(e.Node), Service: path.Dir(ConsensusLog)}
}

// endInterim ends an earlier run's interim log. It becomes the consensus log if that was given up, and else is deleted.
func (e *Env) endInterim() error {
	names, err := e.Disk.List()
	if err != nil || !slices.Contains(names, interimLog) {
		return err
	}
	if slices.Contains(names, ConsensusLog) {
		return e.Disk.Remove(interimLog)
	}
	st, err := e.Disk.Open(e.ConsensusIdentity(), interimLog)
	if errors.Is(err, storage.ErrCorrupt) {
		return e.Disk.Remove(interimLog)
	}
	if err != nil {
		return err
	}
	return errors.Join(e.Disk.Rename(st, ConsensusLog), st.Close())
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
	_, crashed := e.Journal.Get(journal.ReceiptKey)
	blocked := e.Disk.Corrupt()[ConsensusLog] != nil
	switch {
	case awaited && !blocked:
		return e.trustRecordsAgain()
	case blocked && crashed && !awaited && e.hasIntactSlot() && !e.Transfers.Alone():
		return e.awaitLog()
	}
	return nil
}

func (e *Env) awaitLog() error {
	var changes []storage.Change
	for _, svc := range e.Services {
		for p := range ring.Partition(e.Rings.Ring().Q()) { // the metadata here may not know all slots of this node yet
			key := journal.StalePrefix + svc.File(p)
			_, stale := e.Journal.Get(key)
			if svc.Info.Exact != nil && !e.isSole(svc, p) && !stale {
				changes = append(changes, storage.Change{Key: key, Value: []byte(journal.StaleUnapplied)})
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return <-e.Journal.Apply(append(changes, storage.Change{Key: journal.LogAwaitedKey, Value: []byte{}})...)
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

// ConsensusFile returns the name under which this run keeps the consensus log.
func (e *Env) ConsensusFile() string {
	if e.folder.interim {
		return interimLog
	}
	return ConsensusLog
}

func isHints(name string) bool { return path.Base(path.Dir(name)) == "hints" }

// MarkInUse must precede the first write that the node stores for one of its slots, be it as a record or as an entry of
// the consensus log.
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

func (e *Env) giveUpBlockedLog() error {
	if !e.folder.interim {
		return nil
	}
	e.folder.marking.Lock() // calls about one name must not overlap
	defer e.folder.marking.Unlock()
	if _, awaited := e.Journal.Get(journal.LogAwaitedKey); awaited { // first, or the interim log would pass for the one that has returned
		if err := <-e.Journal.Apply(storage.Change{Key: journal.LogAwaitedKey}); err != nil {
			return err
		}
	}
	return e.Disk.Remove(ConsensusLog)
}
