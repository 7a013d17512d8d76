package fold

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const MaxSnapshotBytes = maxSnapshotBytes

// SnapshotBytes counts what all snapshots of v's node keep.
func SnapshotBytes(v *slot.Vnode) *atomic.Int64 { return slot.StateOf[folds](v).kept }
