package env

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// This file tells whether the folder of the vnodes is the one that the node has last used, and notices when it stops being
// that. The folder's datadir.Mark is in its journal.

// folderState is how a start finds the folder.
type folderState int

const (
	asLeft folderState = iota
	// empty is a new folder, or the place of a lost one. It gets the mark of the folder that it replaces, and one of its
	// own only before it stores a record. So if all nodes start without their volumes, and can therefore serve nothing,
	// those volumes are not stale when they return.
	empty
	// stale is a folder with an older mark, which may lack what the node has promised. Its records stay, since they may be
	// the only copy. But its consensus log counts as lost, and each slot merges the other replicas' records before it
	// answers a read.
	stale
	// unjournaled is a folder whose journal is lost, so that nothing says which of its files are complete. It is treated
	// as stale, but keeps its consensus log: after a crash, that may have the only copy of committed writes.
	unjournaled
)

func (s folderState) isDistrusted() bool { return s == stale || s == unjournaled }

// folder is what an Env knows of its folder.
type folder struct {
	held [2]datadir.Held // the folder and its journal

	marking  system.LongLock // guards this group
	marked   bool            // it has got a mark of its own since it was opened
	keepsLog bool            // the consensus log is blocked, and is not given up yet; see interimLog
	interim  storage.Store   // stands in for that log; nil until it is created

	bare   atomic.Bool // it lacks all slots or the consensus log, so it may stand in for a volume that is not mounted
	wanted atomic.Bool // see HoldFolder

	// These do not change after Open.
	found   datadir.Mark // what it was found with
	current bool         // that is the mark that is listed
	crashed bool         // the last run has not stopped cleanly
	inUse   bool         // it was found with records
}

// openJournal opens e.Journal, or replaces it if it is lost. If it fails, it has changed no record.
func (e *Env) openJournal() (_ folderState, err error) {
	path := filepath.Join(e.Config.Dir, journal.File)
	_, statErr := os.Stat(path)
	e.Journal, err = journal.Open(path)
	if errors.Is(err, storage.ErrCorrupt) && e.Config.Marks != nil {
		return e.replaceJournal(path, fmt.Errorf("%s is damaged or missing (%w)", path, err))
	}
	if err != nil {
		return asLeft, fmt.Errorf("open the vnodes' journal: %w", err)
	}
	if statErr != nil {
		return empty, nil
	}
	if _, replaced := e.Journal.Get(journal.ReplacedKey); replaced {
		return e.stateWithoutJournal(), nil
	}
	var mark datadir.Mark
	text, _ := e.Journal.Get(journal.MarkKey)
	_ = json.Unmarshal(text, &mark) // older releases leave none
	state := asLeft
	e.folder.found = mark
	e.folder.current = e.Config.Marks.IsCurrent(e.Config.Dir, mark)
	err = mark.CheckOwner(string(e.Node), path)
	if err == nil && !e.Config.Marks.Matches(e.Config.Dir, mark) {
		state = stale
		err = e.acceptStale(fmt.Errorf("%s is not the folder that this node has last used: it is an older copy, "+
			"or a volume that was not mounted while the node ran", e.Config.Dir))
	}
	if err != nil {
		return state, errors.Join(err, e.Journal.Close())
	}
	return state, nil
}

func (e *Env) stateWithoutJournal() folderState {
	if len(system.Glob(e.Config.Dir, "*/*.bolt")) > 0 {
		return unjournaled
	}
	return empty
}

// replaceJournal puts an empty journal in the place of a lost one.
func (e *Env) replaceJournal(path string, why error) (_ folderState, err error) {
	state := e.stateWithoutJournal()
	if state == unjournaled {
		if err := e.acceptStale(why); err != nil {
			return state, err
		}
	}
	// The new journal says from its first moment that it replaces a lost one, in case the node crashes before it has noted
	// what follows from that.
	if err := e.diskOptions().ReplaceJournal(path, journal.ReplacedKey); err != nil {
		return state, fmt.Errorf("replace %s: %w", path, err)
	}
	e.Journal, err = journal.Open(path)
	return state, err
}

// acceptStale refuses a stale folder if no other node can bring some of its slots up to date, unless the operator has
// accepted that.
func (e *Env) acceptStale(why error) error {
	var sole []string
	for _, svc := range e.declaredServices() {
		for p := range ring.Partition(e.Rings.Ring().Q()) {
			if e.isSole(svc, p) {
				sole = append(sole, svc.Name)
				break
			}
		}
	}
	if len(sole) > 0 && !e.Config.AcceptLoss {
		slices.Sort(sole)
		return fmt.Errorf("%w. So the folder may lack acknowledged writes, and no other node has those of the services %v. "+
			"If you have the right folder, put it back (%s). To serve the records that are there, start the node once with --accept-loss",
			why, slices.Compact(sole), copyAdvice)
	}
	e.Log.Error("the records of this node may be out of date: they are kept, and answer reads again once the other replicas' are merged in",
		"err", why, "services_without_other_replicas", sole)
	return nil
}

// declaredServices returns the running services, and those that the cluster knows this node to have. It needs no journal.
func (e *Env) declaredServices() (all []*service.Service) {
	v := e.Config.Registry.Declared()
	for _, services := range []map[string]int{v.Running, v.Idle} {
		for name, n := range services {
			all = append(all, service.Bare(name, n))
		}
	}
	for _, svc := range e.Services {
		all = append(all, svc)
	}
	return all
}

// distrust durably notes what follows from a stale or unjournaled folder. It can be repeated.
func (e *Env) distrust(state folderState) error {
	if e.Transfers.Alone() {
		return nil
	}
	changes := []storage.Change{{Key: journal.LogLostKey, Value: []byte{}}, {Key: journal.NewcomerKey, Value: []byte{}}}
	why := []byte{}
	if state == stale {
		why = []byte(journal.StaleOld)
	}
	for _, svc := range e.declaredServices() {
		for p := range ring.Partition(e.Rings.Ring().Q()) { // the metadata here may not know all slots of this node yet
			changes = append(changes, storage.Change{Key: journal.StalePrefix + svc.File(p), Value: why})
		}
	}
	if err := <-e.Journal.Apply(changes...); err != nil || state != stale {
		return err
	}
	return e.Disk.Remove(ConsensusLog)
}

// adoptFolder is the last step of opening the files, after all that state calls for has been noted.
func (e *Env) adoptFolder(state folderState) error {
	e.folder.held = [...]datadir.Held{datadir.Hold(e.Config.Dir), datadir.Hold(filepath.Join(e.Config.Dir, journal.File))}
	e.folder.inUse = slices.ContainsFunc(e.Disk.Names(), holdsRecords)
	e.folder.bare.Store(e.folder.keepsLog || !e.hasIntactSlot())
	switch {
	case state.isDistrusted(), e.folder.inUse && !e.folder.current: // else WatchFiles does it, and the start does not wait
		return e.renewMark()
	case state == empty && e.Config.Marks != nil:
		return e.storeMark(e.Config.Marks.Last(e.Config.Dir), nil)
	}
	return nil
}

func (e *Env) beforeCreate(name string) error {
	switch {
	case !holdsRecords(name):
		return nil
	case !isHints(name):
		if err := e.checkServiceFolder(name); err != nil {
			return err
		}
		return e.MarkInUse()
	}
	if err := e.CheckFolder(); err != nil {
		return err
	}
	return e.renewMark()
}

// renewMark gives the folder a new mark, unless it has got one since it was opened. That must precede the first write that is
// stored there.
//
// The list of marks needs room on the disk, and a full disk must still take deletes. So a folder that is already the listed
// one, and was found with records, keeps its mark until WatchFiles finds room. Only its own copies match that mark.
func (e *Env) renewMark() error {
	e.folder.marking.Lock()
	defer e.folder.marking.Unlock()
	if e.folder.marked {
		return nil
	}
	err := e.Config.Marks.Renew(e.Config.Dir, func(mark datadir.Mark) error { return e.storeMark(mark, e.Disk.Receipt()) })
	e.folder.marked = err == nil
	if system.IsDiskFull(err) && e.folder.current && e.folder.inUse {
		return nil
	}
	return err
}

func (e *Env) storeMark(mark datadir.Mark, receipt []byte) error {
	text, _ := json.Marshal(mark) // strings and a number
	return <-e.Journal.Apply(storage.Change{Key: journal.MarkKey, Value: text}, storage.Change{Key: journal.ReceiptKey, Value: receipt},
		storage.Change{Key: journal.ReplacedKey}, e.seal(mark))
}

// markClosed follows a clean close of the disk. The new mark tells the folder from copies that were made while it was open.
// The receipt goes, since no store needs the commit log any more.
func (e *Env) markClosed() {
	e.folder.marking.Lock()
	defer e.folder.marking.Unlock()
	if !e.folder.marked && !e.folder.inUse || e.folder.check() != nil {
		return
	}
	if err := e.Config.Marks.Renew(e.Config.Dir, func(mark datadir.Mark) error { return e.storeMark(mark, nil) }); err != nil {
		e.Log.Warn("the vnodes' folder keeps the mark of its start", "err", err)
	}
}

func (f *folder) check() error {
	if err := f.held[0].Check(); err != nil {
		return err
	}
	return f.held[1].Check()
}

// How often WatchFiles does what. Writes that are acknowledged before a check may go into a deleted file.
const (
	folderCheckEvery = 2 * time.Second
	receiptRounds    = 5  // a receipt costs a commit of the journal, but only if the commit log has grown
	storeRounds      = 10 // a node may have thousands of stores, and each costs a stat
)

// WatchFiles looks for files that were deleted or replaced, until Stop. Without its folder or its journal, the disk fails.
func (e *Env) WatchFiles() {
	for round := 1; e.Disk != nil && system.Sleep(e.Ctx, folderCheckEvery); round++ {
		if err := e.folder.check(); err != nil {
			e.Disk.Abandon(err)
			return
		}
		if e.folder.inUse {
			_ = e.renewMark() // the next round tries again
		}
		if err := e.Disk.CheckLog(); err != nil {
			e.Log.Error("not all partitions were flushed; their newest writes stay in the commit log", "err", err)
		}
		if round%storeRounds == 0 {
			e.Disk.CheckStores()
		}
		if round%receiptRounds == 0 {
			e.noteReceipt()
		}
	}
}

func (e *Env) noteReceipt() {
	noted, wanted := e.Journal.Get(journal.ReceiptKey)
	if receipt := e.Disk.Receipt(); wanted && !bytes.Equal(receipt, noted) {
		_ = e.Journal.Set(journal.ReceiptKey, receipt) // the earlier receipt still holds, and a failed journal stops the node
	}
}
