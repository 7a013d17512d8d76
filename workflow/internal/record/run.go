package record

import (
	"maps"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// Run is the records of a run, as one command sees them. It holds only references, so its copies share them.
type Run struct {
	Service string
	Tx      *ringcore.Tx
	Header  *Header // Store.Save writes it
	Store   *Store
}

// Run returns the run of st, which belongs to a service.
func (st *Store) Run(service string) Run {
	return Run{Service: service, Tx: st.tx, Header: &st.header, Store: st}
}

// Scratch returns a copy that a dry replay may change. It reads through tx, which is nil if it outlasts the command.
func (r Run) Scratch(tx *ringcore.Tx) Run {
	scratch := *r.Store
	scratch.tx = tx
	scratch.header.Changes = maps.Clone(r.Header.Changes)
	scratch.header.Course.ChangedFrom = maps.Clone(r.Header.Course.ChangedFrom)
	return scratch.Run(r.Service)
}

// AsParent returns the address at which s takes the outcome of its child.
func (r Run) AsParent(s *Step) Parent {
	return Parent{Service: r.Service, Key: string(r.Tx.Key()), Tag: r.Header.Tag(s)}
}

// Tasks returns what the node can do about the run's tasks, in a command.
func (r Run) Tasks() txstate.Tasks { return hostOf(r.Tx) }

// hostOf is for a command.
func hostOf(tx *ringcore.Tx) txstate.Workflows { return txstate.Of(tx).Writer.Workflows() }
