package host

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Inventory returns this node's services.
func (m *Manager) Inventory() Inventory {
	v := Inventory{Running: make(map[string]int), Idle: make(map[string]int), Removed: ring.Epoch(m.env.Journal.Uint64(journal.RemovedKey))}
	for _, svc := range m.env.Listed {
		v.Running[svc.Name] = svc.N
	}
	for _, svc := range m.env.IdleServices() {
		v.Idle[svc.Name] = svc.N
	}
	return v
}

// ErrReopen reports that the cluster has removed a service that runs here. Open deletes its data.
var ErrReopen = errors.New("the cluster has removed a service that is running on this node")

// ApplyRemovals deletes the data of the services that the cluster has removed since the last call.
func (m *Manager) ApplyRemovals() error {
	m.slots.Install() // a built-in service must have lost its slots
	return m.applyRemovals(true)
}

// applyRemovals is idempotent across crashes. If started, the running services may have open files.
func (m *Manager) applyRemovals(started bool) error {
	m.slots.Ownership.Lock()
	defer m.slots.Ownership.Unlock()
	done := ring.Epoch(m.env.Journal.Uint64(journal.RemovedKey))
	due := maps.Clone(m.env.Config.Registry.Removed())
	maps.DeleteFunc(due, func(_ string, epoch ring.Epoch) bool { return epoch <= done })
	if len(due) == 0 || m.env.Ctx.Err() != nil {
		return m.env.Ctx.Err()
	}
	newest := slices.Max(slices.Collect(maps.Values(due)))
	for name := range due {
		svc := m.env.Services[wire.ServiceID(name)]
		if !started || svc == nil {
			continue
		}
		if !svc.BuiltIn {
			return ErrReopen
		}
		if err := m.dropSlots(svc); err != nil {
			return err
		}
	}
	if err := m.env.Journal.PinEpoch(newest); err != nil {
		return err
	}
	for name := range due {
		if err := m.deleteService(name); err != nil {
			return fmt.Errorf("delete the data of service %s: %w", name, err)
		}
		m.env.Log.Info("data of a removed service deleted", "service", name)
	}
	return <-m.env.Journal.Apply(storage.Raise(journal.RemovedKey, uint64(newest)))
}

// dropSlots stops the vnodes of a built-in service, which then waits until the ring gives it slots again. Ownership is held.
func (m *Manager) dropSlots(svc *service.Service) error {
	for p := range ring.Partition(svc.Partitions) {
		if err := m.slots.Drop(svc, p); err != nil {
			return fmt.Errorf("drop partition %d of service %s: %w", p, svc.Name, err)
		}
		m.slots.Update(svc.Slot(p), func(s *slot.State) { *s = slot.State{} })
	}
	return nil
}

// deleteService deletes the files, consensus logs and journal entries of a service without open vnodes.
// Session notes that name it are left to forgetRemoved.
func (m *Manager) deleteService(name string) error {
	if !service.ValidName(name) {
		return nil // it cannot have run here, and must not become a path
	}
	if err := m.deleteFiles(name); err != nil {
		return err
	}
	svc := service.Bare(name, 0)
	maps.DeleteFunc(m.idle.sizes, func(id service.VnodeID, _ storage.Digest) bool { return id.Service == svc.ID })
	if err := m.groups.Forget(svc); err != nil {
		return err
	}
	changes := []storage.Change{{Key: journal.ReplicasPrefix + name}}
	for _, prefix := range []string{journal.FilePrefix, journal.ForcedPrefix, journal.RepairPrefix, journal.StalePrefix} {
		for _, file := range m.env.Journal.Keys(prefix + name + "/") {
			changes = append(changes, storage.Change{Key: prefix + name + "/" + file})
		}
	}
	return <-m.env.Journal.Apply(changes...)
}

// deleteFiles deletes a service's slots, hints, staged and quarantined files.
func (m *Manager) deleteFiles(service string) error {
	if m.env.Disk == nil {
		return nil
	}
	names, err := m.env.Disk.List()
	quarantined, qerr := m.env.Disk.ListQuarantined()
	if err = errors.Join(err, qerr); err != nil {
		return err
	}
	for _, name := range slices.Concat(names, quarantined) {
		if !strings.HasPrefix(name, service+"/") {
			continue
		}
		if err := errors.Join(m.env.Disk.Remove(name), m.env.Disk.RemoveQuarantined(name)); err != nil {
			return err
		}
		m.env.Faults.Clear(name)
	}
	for _, dir := range []string{service + "/hints", service} {
		system.RemoveEmptyDir(filepath.Join(m.env.Config.Dir, dir)) // an empty folder does no harm
	}
	return nil
}

// forgetRemoved takes the removed services out of the session notes, before a new service of the same name
// can mistake them for its own. It runs in Open, while nothing else writes notes.
func (m *Manager) forgetRemoved() error {
	notes, err := m.env.Journal.Sessions()
	if err != nil {
		return err
	}
	removed := m.env.Config.Registry.Removed()
	for _, n := range notes {
		before := len(n.Digests)
		for name := range removed {
			if _, known := m.env.Journal.Get(journal.ReplicasPrefix + name); !known {
				delete(n.Digests, name)
				delete(n.Groups, name)
			}
		}
		switch {
		case len(n.Digests) == before:
		case len(n.Digests) == 0 && n.State == journal.NoteReady:
			err = errors.Join(err, m.env.Journal.DeleteSession(n.Session.ID))
		default:
			err = errors.Join(err, m.env.Journal.PutSession(n))
		}
	}
	return err
}

// idleFiles is what is known of the files of idle services. The ownership lock guards it.
type idleFiles struct {
	sizes map[service.VnodeID]storage.Digest // once read
}

// idleDigests returns the digests of the idle services' slot files, by service and partition. Each file
// is read once. One that cannot be read is left out, and is the error.
func (m *Manager) idleDigests() (all map[string]map[ring.Partition]storage.Digest, failed error) {
	idle := m.env.IdleServices()
	if len(idle) == 0 {
		return nil, nil
	}
	all = make(map[string]map[ring.Partition]storage.Digest)
	for _, svc := range idle {
		all[svc.Name] = make(map[ring.Partition]storage.Digest)
		for p := range ring.Partition(m.env.Rings.Ring().Q()) {
			d, err := m.idleDigest(svc, p)
			if err != nil {
				failed = err
				continue
			}
			all[svc.Name][p] = d
		}
	}
	return all, failed
}

func (m *Manager) idleDigest(svc *service.Service, p ring.Partition) (storage.Digest, error) {
	m.slots.Ownership.Lock() // excludes a removal
	defer m.slots.Ownership.Unlock()
	name := svc.File(p)
	if d, ok := m.idle.sizes[svc.Slot(p)]; ok || !m.env.Journal.HasFile(name) {
		return d, nil
	}
	st, err := m.env.Storage.Open(m.env.Identity(svc, p, ""), name)
	if err != nil {
		return storage.Digest{}, err
	}
	d := storage.Estimate(st)
	m.idle.sizes[svc.Slot(p)] = d
	return d, st.Close()
}
