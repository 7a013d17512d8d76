package indexes

import (
	"fmt"
	"sync"

	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Keeper is a node's part in the indexes of its services.
type Keeper struct {
	All []index.ID // those that the node declares, and does not hold back

	self     ring.NodeID
	versions map[string]string // by service: its schema.Capability here

	mu       sync.Mutex
	filled   map[index.ID]mark   // by this node
	entries  map[index.ID]mark   // the damage that this node has reported, or repaired
	progress map[index.ID]string // of the fills under way, for people
}

// NewKeeper returns the Keeper of the member self.
func NewKeeper(self *metadata.Member, services []vnodes.Service) *Keeper {
	k := &Keeper{self: self.ID, filled: make(map[index.ID]mark), entries: make(map[index.ID]mark), progress: make(map[index.ID]string)}
	k.versions = make(map[string]string)
	for _, id := range Declared(services) {
		k.versions[id.Service] = schema.CapabilityOf(self, id.Service)
		if self.Can(id.Capability()) > 0 {
			k.All = append(k.All, id)
		}
	}
	return k
}

// Declared returns the indexes of the services.
func Declared(services []vnodes.Service) (all []index.ID) {
	for _, s := range services {
		if s.New == nil {
			continue // the host refuses it
		}
		vnode, ok := s.New(0).(optional.IndexDeclarer)
		if !ok {
			continue
		}
		vnode.DeclaredIndexes(func(name string, version uint) {
			all = append(all, index.ID{Service: s.Name, Name: name, Version: version})
		})
	}
	return all
}

// Notes implements metadata.Config.Notes. Each member repeats the latest mark, which thus outlasts its author. A release
// without the index repeats none, so no mark is left after all members were rolled back at once.
func (k *Keeper) Notes(st *metadata.State) (notes []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	known, _ := st.Member(k.self)
	for _, id := range k.All {
		m := latestMark(st, id.Capability()).Later(k.filled[id])
		// The others may have been down while this node ran another release.
		upgraded := known.Can(id.Capability()) == 0 || schema.CapabilityOf(&known, id.Service) != k.versions[id.Service]
		lapsed := m.complete && !maintained(st, id)
		imports := m == (mark{}) && st.Ring.Policy.RoleOf(id.Service) != ring.Primary
		if upgraded || lapsed || imports {
			m = mark{epoch: st.Epoch}
		}
		if m != (mark{}) {
			notes = append(notes, m.Text(id.Capability()))
		}
		if m := k.entriesMark(st, id); m != (mark{}) {
			notes = append(notes, m.Text(entriesOf(id)))
		}
	}
	return notes
}

// Warnings say why indexes cannot be read. How far a fill has come is known only to raft's leader.
func (k *Keeper) Warnings(st *metadata.State) (warnings []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, id := range k.All {
		why := k.progress[id]
		if !sameVersions(st, id.Service) {
			why = "the members store the service's values in different versions, so they may index the same key differently: finish the upgrade"
		}
		if st.Common(id.Capability()) == 0 {
			why = "not all members declare it: ringcore cluster capabilities shows which lack " + id.Capability()
		}
		if why != "" {
			warnings = append(warnings, fmt.Sprintf("the index %s of service %s refuses reads: %s", id.Name, id.Service, why))
		}
	}
	return warnings
}

func (k *Keeper) report(id index.ID, progress string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.progress[id] = progress
}

// noteFilled marks the end of a fill that began in st, and of the repair that was due then.
func (k *Keeper) noteFilled(id index.ID, st *metadata.State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.filled[id] = mark{complete: true, epoch: st.Epoch}
	if Repair(st, id) != 0 { // this mark overrides only that damage
		repaired := mark{complete: true, epoch: latestMark(st, entriesOf(id)).epoch + 1}
		k.entries[id] = k.entries[id].Later(repaired)
	}
}
