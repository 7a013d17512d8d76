package host

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/inspect"
)

// Inspect is for "service check". It gives c the states, maps and deferred calls in the records of partition p of a
// service, which next returns in key order until io.EOF. Of another service than c's, it gives only the messages for c's.
func Inspect(c *check.Checker, service string, p ring.Partition, next func() (wire.Item, error)) error {
	return inspect.Partition(c, service, p, next)
}
