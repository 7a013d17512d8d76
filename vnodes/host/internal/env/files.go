package env

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// VnodeOfFile returns the slot or fallback that the file name belongs to. A name that this node cannot have given
// belongs to none, such as that of hints for the node itself, which were copied from another.
func (e *Env) VnodeOfFile(name string) (*service.Service, service.VnodeID, bool) {
	dir, file, _ := strings.Cut(name, "/")
	svc := e.Services[wire.ServiceID(dir)]
	stem, isBolt := strings.CutSuffix(file, ".bolt")
	if svc == nil || svc.Name != dir || !isBolt {
		return nil, service.VnodeID{}, false
	}
	id := service.VnodeID{Service: svc.ID}
	hint, isHint := strings.CutPrefix(stem, "hints/")
	if isHint {
		part, node, _ := strings.Cut(hint, ".")
		stem = part
		id.Fallback = ring.NodeID(node)
	}
	if isHint && !e.IsOtherNode(id.Fallback) {
		return nil, service.VnodeID{}, false
	}
	p, ok := partitionNamed(svc, stem)
	id.Partition = p
	return svc, id, ok
}

// IsOtherNode reports whether node is the ID of some node, and not of this one.
func (e *Env) IsOtherNode(node ring.NodeID) bool { return IsNodeID(node) && node != e.Node }

// IsNodeID reports whether node has the form of a node's ID, so that it can be part of a file name.
func IsNodeID(node ring.NodeID) bool {
	_, err := strconv.ParseUint(string(node), 16, 64)
	return err == nil && len(node) == 16
}

// partitionNamed parses the partition in a file name.
func partitionNamed(svc *service.Service, s string) (ring.Partition, bool) {
	var p ring.Partition
	n, err := fmt.Sscanf(s, "p%04d", &p)
	return p, n == 1 && err == nil && int(p) < svc.Partitions
}

// Identity is what the file of a slot, or of the hints for fallback's slot, says of itself.
func (e *Env) Identity(svc *service.Service, p ring.Partition, fallback ring.NodeID) storage.Identity {
	return storage.Identity{
		ClusterID: e.Config.ClusterID, NodeID: string(e.Node), Service: svc.Name, Partition: int(p), For: string(fallback),
	}
}

func (e *Env) openFiles() (err error) {
	found := asLeft
	if e.Config.Memory {
		e.Journal = journal.Memory()
	} else if found, err = e.openJournal(); err != nil {
		return err
	}
	if len(e.Journal.Keys(journal.ReplicasPrefix)) == 0 && e.Journal.Uint64(journal.RemovedKey) == 0 { // it is new
		if err := e.restoreInventory(); err != nil {
			return errors.Join(err, e.Journal.Close())
		}
	}
	e.filesAtStart = e.Journal.Files()
	e.hold(max(e.Journal.Ceiling(), e.Journal.Passed()))
	if e.Clock, err = clock.New(e.Node, e.StampTime, e.Journal); err != nil {
		return errors.Join(err, e.Journal.Close())
	}
	e.Stamps = clock.NewStamper(e.Clock)
	e.Stamps.AwaitWallClock()
	if e.Config.Memory {
		e.Storage = storage.Options{Expires: e.expirers()}.InMemory()
		return nil
	}
	if found == empty && !e.Transfers.Alone() {
		if err := e.Journal.Set(journal.NewcomerKey, []byte{}); err != nil {
			return errors.Join(err, e.Journal.Close())
		}
	}
	options := e.diskOptions()
	if err := e.useNotes(&options, found); err != nil {
		return errors.Join(err, e.Journal.Close())
	}
	options.Receipt, e.folder.crashed = e.Journal.Get(journal.ReceiptKey)
	if e.Disk, err = storage.OpenDisk(e.Config.Dir, options); err != nil {
		return errors.Join(err, e.Journal.Close())
	}
	e.Storage = e.Disk
	e.Valve = e.Disk.Valve()
	e.hold(e.Disk.MaxTimeAtOpen())
	e.Stamps.ObserveSole(e.Disk.MaxTimeAtOpen())
	if err := e.settleFolder(found); err != nil {
		return errors.Join(err, e.closeFiles())
	}
	e.warnOfAcceptedLosses(found)
	return nil
}

// settleFolder does what the state of the folder calls for, once the disk is open.
func (e *Env) settleFolder(found folderState) error {
	err := e.dropInterim()
	switch {
	case err != nil:
	case found == empty && !e.Config.Fresh:
		err = e.markFilesMissing()
	case found.isDistrusted():
		err = e.distrust(found)
	default:
		err = e.judgeUnapplied()
	}
	if err != nil {
		return err
	}
	e.folder.keepsLog = e.needsInterim()
	return e.adoptFolder(found)
}

// HadFile reports whether a slot had a file when the node started.
func (e *Env) HadFile(svc *service.Service, p ring.Partition) bool {
	_, found := slices.BinarySearch(e.filesAtStart, svc.File(p))
	return found
}

func (e *Env) diskOptions() storage.Options {
	return storage.Options{
		Logger: e.Log, ScrubBytes: e.Config.ScrubBytes, OpenFiles: e.Config.OpenFiles, GCWatermark: e.CollectBelow,
		Low: e.Config.DiskLow, Critical: e.Config.DiskCritical, FS: e.Config.Files, Cork: e.Config.Cork, Off: e.Config.Off,
		Budget: e.Budget, Expires: e.expirers(), Creating: e.beforeCreate, Incomplete: e.decideIncomplete,
		WriteBuffer: e.Config.WriteBuffer,
		Damaged: func(name string, still func() bool, err error) {
			e.Faults.Report(Report{Name: name, Err: err, Still: still})
		},
	}
}

// PinReplicas keeps each service at the N, its number of replicas, with which this node has first run it. It stores the N of
// a new service in the journal, and replaces the declared N of a known service by the stored one.
//
// A release that declares a higher N would otherwise get further replicas to which nothing has copied the data. They would
// answer "not found" for keys that exist. Only ringcore service set changes the number, since it fills the new replicas.
func (e *Env) PinReplicas() error {
	for _, svc := range e.Listed {
		n, err := e.Journal.Replicas(svc.Name, svc.N)
		if err != nil {
			return fmt.Errorf("note the replicas of service %s: %w", svc.Name, err)
		}
		r := e.Rings.Ring()
		asked := cmp.Or(svc.N, r.N)
		svc.N = n
		if has := svc.Replicas(r); has != asked {
			e.Log.Warn("a service's N counts only at its first registration; use ringcore service set to change its replicas",
				"service", svc.Name, "replicas", has, "n", asked)
		}
	}
	return nil
}

// markFilesMissing journals that every slot of this node must have a file. It is called when
// the whole directory is gone, because an empty slot would deny acknowledged writes.
func (e *Env) markFilesMissing() error {
	e.Log.Error("the directory of the vnodes is missing; its slots are unavailable here", "dir", e.Config.Dir)
	if err := e.Journal.Set(journal.LogLostKey, []byte{}); err != nil {
		return err
	}
	if err := e.PinReplicas(); err != nil {
		return err
	}
	r := e.Rings.Ring()
	for _, svc := range e.AllServices() {
		for p := range r.Assignments {
			p := ring.Partition(p)
			if !svc.PlacedOn(r, p, e.Node) {
				continue
			}
			if err := e.Journal.MarkFile(svc.File(p)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *Env) closeFiles() error {
	if e.Disk == nil {
		return e.Journal.Close()
	}
	err := e.Disk.Close()
	if err == nil {
		e.markClosed()
	}
	return errors.Join(err, e.Journal.Close())
}

// LogFailed reports whether the commit log has failed, which stops the node.
func (e *Env) LogFailed() bool {
	if e.Disk == nil {
		return false
	}
	select {
	case <-e.Disk.Failed():
		return true
	default:
		return false
	}
}

// Writable refuses a write while the disk has no room.
func (e *Env) Writable(doing string) error {
	if e.Disk == nil {
		return nil
	}
	return e.Disk.Writable(doing)
}

// HasRoomFor refuses to take about size bytes from another node if that would leave too little
// room.
func (e *Env) HasRoomFor(doing string, size int64) error {
	if e.Disk == nil {
		return nil
	}
	return e.Disk.Takes(doing, size)
}

// CollectBelow is the stamp time below which a store's tombstones may be collected, 0 if
// unknown. Tombstones only guard against older records from other nodes, so a lone node needs
// only those that an archive may lack.
func (e *Env) CollectBelow(id storage.Identity) uint64 {
	switch {
	case id.For != "":
		return 0
	case e.Rings.Ring().Splitting():
		return 0 // a child may have the value, until the tail brings the tombstone
	case e.Moving(ring.Partition(id.Partition)):
		return 0 // a handoff's digests include tombstones
	case e.Transfers.Alone():
		return min(e.Clock.Latest()+1, e.Config.ByService.KeepsFrom(id.Service))
	}
	_, reap := e.Config.ByService.Of(id.Service, ring.Partition(id.Partition))
	return reap
}

// TakesRecords refuses hints and the records of other replicas while the disk is full. Requests wait for a
// conversion, so that may use all the space that flushes do not need.
func (e *Env) TakesRecords() error {
	if e.Disk != nil && e.Rings.Ring().Policy.Pending[e.Node] != 0 {
		if space := e.Disk.Space(); space.Free > space.Reserve {
			return nil
		}
	}
	return e.Writable("the records were not taken")
}

// DiskFull reports whether writes are refused for lack of room.
func (e *Env) DiskFull() bool { return e.Disk != nil && e.Disk.Full() }

// expirers tells the storage, by service, when a record expires.
func (e *Env) expirers() map[string]background.Expires {
	all := make(map[string]background.Expires)
	for _, svc := range e.Services {
		if svc.Expirer != nil {
			all[svc.Name] = svc.Expires
		}
	}
	return all
}
