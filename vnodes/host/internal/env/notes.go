package env

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// The journal keeps the storage's notes, which vouch for each store's file; see storage.Options.Note.
//
// Releases before 9 replace and delete files, and leave the notes as they are. So the notes count only if no such release
// has run since. A journal key, the seal, shows that. It has the ID of the folder's mark, and an older release renews the mark
// without updating the seal. Such a release may crash before it renews the mark, so the seal also has Marks.NotesSince, which
// older releases drop from node.json at their start.

func (e *Env) seal(mark datadir.Mark) storage.Change {
	return storage.Change{Key: journal.SealKey, Value: fmt.Appendf(nil, "%d %s", e.Config.Marks.NotesSince, mark.ID)}
}

// useNotes has the storage check and keep the notes. It first discards those that do not count.
func (e *Env) useNotes(options *storage.Options, found folderState) error {
	if e.Config.Marks == nil { // nothing would show that an older release has run
		return nil
	}
	seal, _ := e.Journal.Get(journal.SealKey)
	if found.isDistrusted() || found == asLeft && !slices.Equal(seal, e.seal(e.folder.found).Value) {
		if err := e.beginNotes(); err != nil {
			return err
		}
	}
	options.Notes = make(map[string][]byte)
	for _, name := range e.filesAtStart {
		// If such a file is missing, the log is kept for it until its rebuild. An idle service gets none.
		if _, _, runs := e.VnodeOfFile(name); runs {
			options.Notes[name] = nil
		}
	}
	for _, name := range e.Journal.Keys(journal.NotePrefix) {
		options.Notes[name], _ = e.Journal.Get(journal.NotePrefix + name)
	}
	options.Note = func(notes map[string][]byte) error {
		changes := make([]storage.Change, 0, len(notes))
		for name, note := range notes {
			changes = append(changes, storage.Change{Key: journal.NotePrefix + name, Value: note})
		}
		return <-e.Journal.Apply(changes...)
	}
	return nil
}

// beginNotes deletes all notes. Each hint file that release 8 has listed in the journal gets an empty note, which says only that
// the file must exist. If release 7 has run since, that list may be out of date, and is just deleted.
func (e *Env) beginNotes() error {
	changes := []storage.Change{e.seal(e.folder.found)}
	for _, name := range e.Journal.Keys(journal.NotePrefix) {
		changes = append(changes, storage.Change{Key: journal.NotePrefix + name})
	}
	for _, name := range e.Journal.Keys(journal.HintPrefix) {
		changes = append(changes, storage.Change{Key: journal.HintPrefix + name})
		if e.Config.Marks.Lists(e.Config.Dir) {
			changes = append(changes, storage.Change{Key: journal.NotePrefix + name, Value: []byte{}})
		}
	}
	return <-e.Journal.Apply(changes...)
}

// pinned returns a service with the N that PinReplicas will give to svc.
func (e *Env) pinned(svc *service.Service) *service.Service {
	if e.Journal == nil { // it is being replaced
		return svc
	}
	text, _ := e.Journal.Get(journal.ReplicasPrefix + svc.Name)
	if n, err := strconv.Atoi(string(text)); err == nil {
		return service.Bare(svc.Name, n)
	}
	return svc
}

// isSole reports whether this node has the only replica of a partition. It may be called before PinReplicas.
func (e *Env) isSole(svc *service.Service, p ring.Partition) bool {
	svc = e.pinned(svc)
	r := e.Rings.Ring()
	return svc.PlacedOn(r, p, e.Node) && len(svc.Voters(r, p)) == 1
}

// decideIncomplete is storage.Options.Incomplete. A store that lacks acknowledged writes is served only if it is the
// partition's sole replica, and the operator has accepted the loss. Any other replica is rebuilt.
func (e *Env) decideIncomplete(name string, found storage.Identity, why error) error {
	if found == e.ConsensusIdentity() && e.Config.AcceptLoss && e.Transfers.Alone() {
		return nil // no other node counts on its votes, and its entries have the newest writes
	}
	svc, id, ok := e.VnodeOfFile(name)
	if !ok || id.Fallback != "" {
		return why
	}
	found.Session = ""
	switch {
	case !e.isSole(svc, id.Partition), found != e.Identity(svc, id.Partition, ""):
		return why
	case e.Config.AcceptLoss:
		return nil
	}
	return fmt.Errorf("%w. No other node has this partition: put the right files back (%s), "+
		"or start the node once with --accept-loss, to serve the records that are there", why, copyAdvice)
}

// copyAdvice is shown if some files of a folder are older than the rest. A file that is preallocated keeps its size, and
// rsync skips it if it has changed only within the second of an earlier pass.
const copyAdvice = "if they were copied with rsync, that may have skipped a changed file: " +
	"copy them again with rsync -a --checksum --delete, while the node is stopped"

// warnOfAcceptedLosses names the partitions that go on without some writes since this start.
func (e *Env) warnOfAcceptedLosses(found folderState) {
	accepted := e.Disk.AcceptedLosses()
	if len(accepted) == 0 && !found.isDistrusted() {
		return
	}
	concernsAll := found.isDistrusted() || slices.ContainsFunc(accepted, func(name string) bool { return !holdsRecords(name) })
	for _, svc := range e.Listed {
		var partitions []string
		for p := range ring.Partition(e.Rings.Ring().Q()) {
			_, lacks := slices.BinarySearch(accepted, svc.File(p))
			if lacks || concernsAll && e.isSole(svc, p) {
				partitions = append(partitions, strconv.Itoa(int(p)))
			}
		}
		if len(partitions) == 0 {
			continue
		}
		which := "partition " + partitions[0]
		if len(partitions) > 1 {
			which = "partitions " + strings.Join(partitions, ", ")
		}
		const text = "acknowledged writes may be missing, and so may part of a transaction, since --accept-loss has let this node serve "
		e.Log.Error("records are served although writes may be missing", "service", svc.Name, "partitions", partitions)
		e.Warnings.Raise(svc.Name, nil, vnodes.Warning{Kind: "loss_accepted", Text: text + which + " from incomplete files"})
	}
}
