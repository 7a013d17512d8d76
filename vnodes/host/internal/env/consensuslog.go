package env

import (
	"errors"
	"path"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage"
)

// ConsensusLog is the name of the store that has the terms, votes and entries of the exact partitions.
const ConsensusLog = "_consensus/log.bolt"

// interimLog stands in for a consensus log that is blocked along with all records, as when the commit log's volume is not
// mounted.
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

func (e *Env) needsInterim() bool { return e.Disk.Corrupt()[ConsensusLog] != nil && !e.hasIntactSlot() }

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
	return e.Disk.Remove(ConsensusLog)
}
