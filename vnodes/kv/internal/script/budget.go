package script

import (
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Limits for all scripts that share a Budget. Their partition waits while they run.
const (
	MaxTime   = time.Second
	MaxMemory = 128 << 20 // bytes allocated, including garbage
)

// Budget is what scripts have used of their limits. The zero value is unused.
type Budget struct {
	deadline  time.Time
	allocated int
}

var (
	errTime   = wire.Errorf(wire.TooLarge, "the script ran for more than %v and wrote nothing: do less per call", MaxTime)
	errMemory = wire.Errorf(wire.TooLarge, "the script allocated more than %d MiB and wrote nothing: do less per call", MaxMemory>>20)
)

// Estimated sizes, in bytes.
const (
	tableCost = 1 << 10
	itemCost  = 64 // of a table's member or a reply's item
	gapCost   = 32 // of each unused index before an array's member
)

// charge accounts for n bytes, and ends the script if it is over a limit.
func (m *machine) charge(n int) {
	if n > MaxMemory-m.budget.allocated {
		m.abort(errMemory)
	}
	m.budget.allocated += n
	if m.Context().Err() != nil {
		m.abort(errTime)
	}
}

// chargeKey accounts for a new member of a table whose array has the given length.
func (m *machine) chargeKey(key lua.LValue, length int) {
	m.charge(itemCost)
	if i, ok := key.(lua.LNumber); ok && i > lua.LNumber(length) && i < lua.LNumber(lua.MaxArrayIndex) && i == lua.LNumber(int(i)) {
		m.charge((int(i) - length) * gapCost)
	}
}
