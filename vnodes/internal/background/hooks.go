package background

import (
	"time"

	"github.com/ringcore/ringcore/vnodes"
)

// Expires returns when a record expires; zero for never.
type Expires func(vnodes.Record) time.Time

// Hooks is what the host gives to its storage. The zero value means the default budget, and that nothing expires.
type Hooks struct {
	Budget  *Budget
	Expires map[string]Expires // by the name of the service
}

// Attach gives hooks to a *storage.Options, or to a storage.MemoryStorage that has no stores yet. Package storage sets
// it, and so needs no exported names for this.
var Attach func(target any, hooks Hooks)
