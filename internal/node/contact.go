package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	contactRetry = 100 * time.Millisecond
	// contactPatience outlasts cached DNS records. After it, a link that works one way only is taken for the other
	// node's fault, provided that most links work.
	contactPatience = time.Minute
)

// firstContact tracks which connections have worked since the core opened. Each node sends requests over connections of
// its own, so a node whose name still resolves to its former address reaches everybody, and yet counts for no majority.
type firstContact struct {
	begun    time.Time
	called   sync.Map    // by id: when a member last connected to this node
	answered sync.Map    // ids of the members that this node has connected to
	complete atomic.Bool // it stays set: a later failure does not make this node unready
}

func (f *firstContact) isMutual(id ring.NodeID) bool {
	_, called := f.called.Load(id)
	_, answered := f.answered.Load(id)
	return called && answered
}

// calledLately covers the time that failure detection needs to find that a link works one way only.
func (f *firstContact) calledLately(id ring.NodeID) bool {
	at, called := f.called.Load(id)
	return called && time.Since(at.(time.Time)) < 3*time.Second
}

// makeContact calls the other members, which makes them call back, until contact is complete.
func (c *core) makeContact() {
	for c.missingContact() != "" {
		var calls sync.WaitGroup
		for _, id := range slices.DeleteFunc(c.others(), c.contact.isMutual) {
			calls.Go(func() {
				if c.view.Probe(c.ctx, id) {
					c.contact.answered.Store(id, nil)
				}
			})
		}
		calls.Wait()
		if !system.Sleep(c.ctx, contactRetry) {
			return
		}
	}
}

// missingContact says why the node is not ready yet. It is empty from the moment at which connections have worked in
// both directions with every member that runs.
func (c *core) missingContact() string {
	if c.contact.complete.Load() {
		return ""
	}
	if why := c.view.Isolated(); why != "" {
		return why
	}
	mutual := 0
	var awaited []ring.NodeID
	for _, id := range c.others() {
		switch {
		case c.contact.isMutual(id):
			mutual++
		case c.live.MaybeUp(id), c.live.Seen(id), c.live.IsOneWay(id), c.contact.calledLately(id):
			awaited = append(awaited, id)
		}
	}
	outwaited := time.Since(c.contact.begun) > contactPatience && mutual >= len(awaited)
	if len(awaited) == 0 || outwaited {
		c.contact.complete.Store(true)
		return ""
	}
	return fmt.Sprintf("connections with %s do not work in both directions yet: if that lasts, check DNS, firewalls, and that they can dial %s (--advertise)",
		strings.Join(c.meta.State().NamesOf(awaited), ", "), c.self.Addr)
}
