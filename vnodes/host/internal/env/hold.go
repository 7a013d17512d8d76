package env

import (
	"maps"
	"path"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A folder may stand in for a volume that is not mounted, if it has no intact slot, or has lost its consensus log in a crash.
// Its first new file or entry makes that volume stale, or gives up the consensus log that is blocked without it. The volume
// could then no longer end a partition's wait. So such a folder takes neither while a partition may need the volume.

func (e *Env) hasIntactSlot() bool {
	blocked := e.Disk.Corrupt()
	return slices.ContainsFunc(e.Disk.Names(), func(name string) bool { return holdsRecords(name) && !isHints(name) && blocked[name] == nil })
}

// HoldFolder says whether some partition may need this node's lost records back.
func (e *Env) HoldFolder(wanted bool) { e.folder.wanted.Store(wanted) }

// ReleaseFolder gives up the volume that the folder may stand in for. HoldFolder has no effect from then on.
func (e *Env) ReleaseFolder() { e.folder.bare.Store(false) }

// CheckFolder returns an error while the folder must store nothing.
func (e *Env) CheckFolder() error {
	if e.folder.bare.Load() && e.folder.wanted.Load() {
		return wire.Errorf(wire.Unavailable, "this node stores nothing for now: some partitions wait for its records, whose volume may not be mounted")
	}
	return nil
}

// checkServiceFolder refuses a sole replica's new file while all files that its service has had here are missing. The service's
// folder may be a mount point. Its volume would hide the new file when it returns, and no other node could replace that.
// An accepted loss ends this, since the rebuilds forget the missing files.
func (e *Env) checkServiceFolder(name string) error {
	svc, id, isSlot := e.VnodeOfFile(name)
	isSibling := func(other string) bool { return path.Dir(other) == path.Dir(name) }
	lacksSome := slices.ContainsFunc(slices.Collect(maps.Keys(e.Disk.Corrupt())), func(other string) bool {
		return isSibling(other) && e.Journal.HasFile(other)
	})
	if !isSlot || !lacksSome || !e.isSole(svc, id.Partition) || slices.ContainsFunc(e.Disk.Names(), isSibling) {
		return nil
	}
	return wire.Errorf(wire.Unavailable, "all files of service %s are missing on this node, so it creates no new ones: "+
		"mount their volume, or run ringcore cluster accept-loss", svc.Name)
}
