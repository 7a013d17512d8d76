package ringcore

import (
	"github.com/ringcore/ringcore/internal/node"
)

// Version returns the version of this module in the running program; "devel" if it was built from a checkout.
func Version() string { return node.Version() }
