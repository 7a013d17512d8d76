package inspect

import (
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Run is a copy of the maps of a key that has a workflow run, for a node's sample.
type Run struct {
	Service   string
	Partition ring.Partition
	Key       []byte

	maps records
}

// Add copies the next record, in key order.
func (r *Run) Add(key, value []byte) { r.maps.add(key, value) }

// Misfit calls the service's check of its runs, and returns why the run would be held; "" if it would not, or the copy is
// unreadable. capability may be nil.
func (r *Run) Misfit(check func(*vnodes.Tx) error, capability func(name string) int) string {
	if capability == nil {
		capability = func(string) int { return 0 }
	}
	key := &keyCopy{maps: r.maps, capability: capability, warn: func(_, _ string) {}, run: txstate.RunCheck{FitOnly: true}}
	err := check(key.tx(r.Service, r.Partition, hidden.Owner{Key: r.Key}))
	if !key.run.Misfits {
		return ""
	}
	return err.Error()
}
