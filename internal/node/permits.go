package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// permitHome connects the node's permits.Broker to the cluster. It has the built-in service listed in the ring's policy when
// the first program with a Limit needs that, and tells the broker what the metadata says about the home.
type permitHome struct {
	c        *core
	replicas atomic.Uint32 // a permits.Replicas
	older    olderPermits

	// Only follow uses these.
	unused  bool     // no try has run under a limit in this cluster: this process has founded it, or has seen it as a standby
	records bool     // the broker uses the home
	forced  ring.Gen // of the home
}

// openPermits opens the broker. first is the cluster's State if this process has founded or joined it.
func (c *core) openPermits(first *metadata.State) {
	h := &c.home
	h.c = c
	h.unused = first != nil && first.Epoch == ring.FirstEpoch(0)
	h.older.restarted = first == nil
	c.permits = permits.New(permits.Config{
		Self: c.self.ID, Logger: c.n.log, Skips: c.n.env.Skips, Others: c.othersWithLimits, Stretch: c.stretch,
		Replicas:     func() permits.Replicas { return permits.Replicas(h.replicas.Load()) },
		Removed:      c.forcedOut,
		Command:      c.commandPermits,
		KnowsWorkers: func() bool { return c.workers.KnowsWorkers() },
		Nudge: func(ctx context.Context, member ring.NodeID, names []permits.Name) error {
			return c.askMember(ctx, member, &view.Question{What: "nudge", Nudge: names}, new(struct{}))
		},
	})
	if c.n.cfg.AcceptLoss {
		c.permits.NoteLoss()
	}
}

func (c *core) othersWithLimits() []ring.NodeID {
	if c.capability(permits.Capability) == 0 {
		return nil
	}
	return c.others()
}

// forcedOut counts the members that were ever removed by force.
func (c *core) forcedOut() (n int) {
	members := c.meta.State().Members
	for i := range members {
		if members[i].Forced {
			n++
		}
	}
	return n
}

func (c *core) commandPermits(ctx context.Context, body []byte) ([]byte, error) {
	return c.router.Command(tracing.Suppress(ctx), builtin.Permits, wire.Call{Key: []byte(builtin.PermitsKey), Body: body})
}

// follow acts on each State, until the core closes.
func (h *permitHome) follow() {
	c := h.c
	for {
		changed := c.meta.Changed()
		st := c.meta.State()
		h.chooseProtocol(st)
		h.noteReplicas(st)
		var retry <-chan time.Time
		if settled := h.updatePolicy(st); !settled {
			retry = time.After(policyRetryMost)
		}
		select {
		case <-changed:
		case <-retry:
		case <-c.permits.HomeClosed():
		case <-c.ctx.Done():
			return
		}
	}
}

func hasHome(st *metadata.State) bool {
	_, listed := st.Ring.Policy.Services[builtin.Permits]
	return listed
}

// allowsHome reports whether all members know the built-in service, and the command that removes it again.
func allowsHome(st *metadata.State) bool {
	return st.Common(permits.Capability) >= permits.RecordsVersion && st.Common(metadata.MetadataCapability) >= metadata.RemovalVersion
}

// chooseProtocol goes only by the ring's policy, so that all members change in the same order.
func (h *permitHome) chooseProtocol(st *metadata.State) {
	c := h.c
	switch {
	case st.Ring.Policy.RoleOf(builtin.Permits) != ring.Primary:
		h.unused = true
		h.records = false
		h.older.retire()
		c.permits.UseRecords(false)
	case hasHome(st) && !h.records:
		h.older.retire()
		if h.unused {
			c.permits.NoteUnused()
		} else if err := c.meta.Persist(); err != nil { // or a restart could bring the older protocol back
			c.n.log.Warn("metadata not saved", "err", err)
		}
		h.unused = false
		h.records = true
		c.permits.UseRecords(true)
	case hasHome(st), h.unused && h.needsHome(st):
	default:
		h.older.start(c, h.records)
		h.unused = false
		h.records = false
	}
}

func (h *permitHome) needsHome(st *metadata.State) bool {
	return allowsHome(st) && len(h.c.permits.Declared()) > 0
}

func (h *permitHome) noteReplicas(st *metadata.State) {
	if !h.records {
		return
	}
	c := h.c
	voters := st.Ring.Voters(builtin.PermitsHome, 0)
	replicas := permits.Few
	switch {
	case len(voters) >= 3, len(st.Others(c.self.ID)) == 0, len(voters) == 1 && c.n.cfg.Storage == "memory":
		replicas = permits.Enough
	case slices.ContainsFunc(voters, st.Draining):
		replicas = permits.Draining
	}
	if before := h.replicas.Swap(uint32(replicas)); before != uint32(replicas) {
		c.permits.Wake()
	}
	if forced := st.Ring.Assignments[builtin.PermitsHome].Forced; forced != h.forced { // a keeper's wait after a loss is to begin now
		h.forced = forced
		c.permits.Greet()
	}
}

// updatePolicy lists or removes the built-in service. It returns false if it must be called again, even without a new State.
func (h *permitHome) updatePolicy(st *metadata.State) (settled bool) {
	c := h.c
	switch {
	case hasHome(st) && (!allowsHome(st) || c.permits.HomeIsClosed()):
		return h.remove(st) == nil
	case hasHome(st), !h.needsHome(st), st.Ring.Policy.RoleOf(builtin.Permits) != ring.Primary:
		return true
	case len(st.Removing(builtin.Permits)) > 0: // a member may still have the records of an earlier home
		return true
	case h.unused:
	case len(st.Transfers) > 0, st.Resize != nil: // they have begun without the service
		return true
	case !h.reachesMost(st): // the keeper would wait for them
		return false
	}
	asked := time.Now()
	if c.proposePolicy(metadata.Confirm()) != nil {
		return false
	}
	if hasHome(c.meta.State()) {
		return true
	}
	if !h.unused && st.Removed[builtin.Permits] == 0 { // the leases of an earlier home may be longer than an upgrade's wait
		c.permits.NoteBirth(asked)
	}
	return c.proposePolicy(metadata.Register(map[string]int{builtin.Permits: 0})) == nil
}

func (h *permitHome) reachesMost(st *metadata.State) bool {
	others := st.Others(h.c.self.ID)
	members := len(others) + 1
	down := slices.DeleteFunc(others, h.c.live.Up)
	return 2*len(down) < members
}
