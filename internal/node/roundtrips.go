package node

import (
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// These parts find the node's round trips on a value of their configuration.
var (
	_ roundtrip.Source = measuredNetwork{}
	_ roundtrip.Source = caller{}
	_ roundtrip.Source = currentHost{}
	_ roundtrip.Source = kvCluster{}
)

// measuredNetwork is the network of the transport and of gossip.
type measuredNetwork struct {
	network.Network
	trips *roundtrip.Table
}

func (n measuredNetwork) RoundTrips() *roundtrip.Table { return n.trips }

func (k caller) RoundTrips() *roundtrip.Table { return k.c.trips }

func (h currentHost) RoundTrips() *roundtrip.Table { return h.c.trips }

func (k kvCluster) RoundTrips() *roundtrip.Table {
	if c := k.n.core.Load(); c != nil {
		return c.trips
	}
	return nil
}
