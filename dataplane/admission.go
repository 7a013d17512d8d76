package dataplane

import (
	"math"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// admission limits each kind of connection on its own, so that neither clients nor
// connections that send nothing can shut out a member.
type admission struct {
	handshakes, clients, joiners, members *socket.Limiter
}

func newAdmission(maxConns int) admission {
	limits := socket.ProcessLimits()
	return admission{
		handshakes: socket.NewLimiter(min(maxConns, limits.Handshakes)),
		clients:    socket.NewLimiter(min(maxConns, limits.Clients)),
		joiners:    socket.NewLimiter(min(maxConns, limits.Joiners)),
		members:    socket.NewLimiter(maxConns),
	}
}

// admit moves c, whose hello is accepted, from the handshakes to the connections of its kind.
func (a *admission) admit(c *tracked, kind byte) *wire.Error {
	var slot *socket.Slot
	switch kind {
	case wire.ConnClient:
		slot = a.clients.Admit(socket.UnusedGrace, c.abort)
	case wire.ConnStrange:
		slot = a.joiners.Admit(socket.HandshakeGrace, c.abort)
	default:
		slot = a.members.Admit(math.MaxInt64/2, c.abort) // never evicted
	}
	if slot == nil {
		return wire.Errorf(wire.Overload, "too many connections: use fewer, ask another node, or raise this node's limits of open files and memory")
	}
	c.slot.Swap(slot).Release()
	return nil
}
