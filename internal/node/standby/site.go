package standby

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
)

// roleTimeout limits the wait for the members, the archiver or the importer to act on a change of role.
func roleTimeout(c *view.Cluster) time.Duration {
	return c.Trips.Wait(10*time.Second, 2*roundtrip.Request)
}

// Pauser pauses deferred calls in the whole cluster.
type Pauser interface {
	SetPaused(ctx context.Context, service string, paused bool) (admin.PauseView, error)
	// BetweenTasks calls change once the running tasks have finished, or have outlasted their grace.
	BetweenTasks(ctx context.Context, change func() error) error
}

// Site changes the role of a node's cluster.
type Site struct {
	node   view.Node
	pauser Pauser
}

// NewSite returns the Site of node. Rehearsals and demotions use pauser.
func NewSite(node view.Node, pauser Pauser) *Site { return &Site{node, pauser} }

// Confirmed returns the cluster of node, once that knows of all changes of role so far. A request needs this if it may
// be answered without a commit: a node that lags would call a standby promoted, or an unfinished restore ended.
func Confirmed(ctx context.Context, node view.Node) (*view.Cluster, error) {
	c, err := node.Serving()
	if err != nil {
		return nil, err
	}
	return c, c.Confirm(ctx)
}

// ConfirmedStandby returns the role that the cluster has, whatever this node had heard of it.
func (site *Site) ConfirmedStandby(ctx context.Context) (admin.StandbyView, error) {
	c, err := Confirmed(ctx, site.node)
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.Role(), nil
}

// Commit commits cmd. If the role changes, it waits a while for the members that are up to act on that.
func Commit(ctx context.Context, c *view.Cluster, cmd metadata.Command) (admin.StandbyView, error) {
	before := c.Meta.Ring().Policy.Role
	if err := c.Meta.Propose(ctx, cmd); err != nil {
		return admin.StandbyView{}, err
	}
	if c.Meta.Ring().Policy.Role != before {
		c.Log.Info("the cluster has a new role", "role", c.Role().Role)
		awaitMembers(ctx, c)
	}
	return c.Role(), nil
}

func awaitMembers(ctx context.Context, c *view.Cluster) {
	awaitState(ctx, c, roleTimeout(c), func(st *metadata.State) bool {
		for id := range st.Ring.Policy.Pending {
			if c.Live.Up(id) {
				return false
			}
		}
		return true
	})
}

// awaitState reports whether the metadata has become as wanted in time.
func awaitState(ctx context.Context, c *view.Cluster, limit time.Duration, wanted func(*metadata.State) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		changed := c.Meta.Changed()
		if wanted(c.Meta.State()) {
			return true
		}
		select {
		case <-changed:
		case <-c.Live.Changed():
		case <-ctx.Done():
			return false
		}
	}
}
