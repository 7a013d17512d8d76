package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// filesCheckEvery is how often a node looks at its identity and its metadata. The host watches the vnodes' files.
const filesCheckEvery = 2 * time.Second

// watchFiles writes anew the small files that are deleted or replaced under the node, until the core closes. If a whole
// folder is, the node stops instead: what has taken its place may be another node's, and must not be overwritten.
func (c *core) watchFiles(cluster datadir.Held) {
	var last string
	for system.Sleep(c.ctx, filesCheckEvery) {
		if err := errors.Join(cluster.Check(), c.n.dir.held.Check()); err != nil {
			c.n.fail(swappedError(err))
			return
		}
		rewritten, err := c.n.dir.checkIdentity()
		if rewritten {
			c.n.log.Warn("a file was deleted, replaced or damaged while the node was using it, and is written anew", "file", identityFile)
		}
		problem := ""
		if err := errors.Join(err, c.meta.CheckFiles()); err != nil {
			problem = err.Error()
		}
		if problem != last && problem != "" {
			c.n.log.Error("a file could not be checked or written anew", "err", problem)
		}
		last = problem
	}
}

func swappedError(err error) error {
	return fmt.Errorf("%w, so this node stops. If a volume was unmounted or a folder moved, put it back. Then start the node again: "+
		"it gets what it lacks from the other members, or says what to do. Data that only this node had is lost with its files", err)
}
