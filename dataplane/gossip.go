package dataplane

import "github.com/ringcore/ringcore/dataplane/internal/gossip"

type (
	// Gossip learns which members are probably alive and where, and spreads the ring's epoch.
	Gossip = gossip.Gossip
	// GossipConfig says who gossips, and with whom.
	GossipConfig = gossip.GossipConfig
	// GossipFigures are this node's gossip statistics.
	GossipFigures = gossip.GossipFigures
	// Profile is a choice of gossip's timing.
	Profile = gossip.Profile
)

// The profiles.
const (
	ProfileLAN   = gossip.ProfileLAN   // nodes on machines of their own
	ProfileLocal = gossip.ProfileLocal // nodes on one machine
)

// OpenGossip starts listening. It contacts no node before Join.
func OpenGossip(cfg GossipConfig) (*Gossip, error) { return gossip.Open(cfg) }
