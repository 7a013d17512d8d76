package dataplane

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/gossip"
	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

type (
	// Identity is who a node is to the others.
	Identity = transport.Identity
	// Trust says how nodes prove their identity to each other.
	Trust = transport.Trust
	// Server serves the connections of the node port.
	Server = transport.Server
	// ServerConfig holds a Server's handlers and limits.
	ServerConfig = transport.ServerConfig
	// Handler answers the requests of multiplexed connections.
	Handler = transport.Handler
	// Request is one request from a peer, a client or a non-member node.
	Request = transport.Request
	// StreamHandler serves the Streams that other nodes open.
	StreamHandler = transport.StreamHandler
	// Stream is a conversation of frames on a connection of its own.
	Stream = transport.Stream
	// Peers sends requests to the other nodes, over one connection each, or two if they are distant.
	Peers = transport.Peers
	// PeersConfig configures Peers.
	PeersConfig = transport.PeersConfig
	// Liveness says which nodes are up, by gossip and the outcomes of requests.
	Liveness = transport.Liveness
	// Clocks keeps the cluster time: the median of the members' wall clocks.
	Clocks = transport.Clocks
)

// ErrRemoved is Trust.Check's verdict on a former member.
var ErrRemoved = transport.ErrRemoved

// NewServer returns a Server that is ready for connections. Its owner must Close it.
func NewServer(cfg ServerConfig) *Server { return transport.NewServer(cfg) }

// NewPeers returns Peers without connections. Its owner must Close it.
func NewPeers(cfg PeersConfig) *Peers { return transport.NewPeers(cfg) }

// NewLiveness returns the liveness as node self sees it: no other node is up.
func NewLiveness(self ring.NodeID) *Liveness { return transport.NewLiveness(self) }

// NewClocks returns Clocks that start at the time of wall, which is time.Now if nil.
func NewClocks(wall func() time.Time) *Clocks { return transport.NewClocks(wall) }

// CallStranger sends OpIntroduce or OpJoin to the node at addr, of whatever cluster. A refusal is a *wire.Error.
func CallStranger(ctx context.Context, addr string, self Identity, op wire.Op, body []byte) (wire.Frame, error) {
	return transport.CallStranger(ctx, addr, self, op, body)
}

// Enroll sends a join token's request for a certificate to the node at addr, which cfg must
// authenticate. A refusal is a *wire.Error.
func Enroll(ctx context.Context, addr string, cfg *tls.Config, request []byte) ([]byte, error) {
	return Identity{}.Enroll(ctx, addr, cfg, request)
}

// IsUntrusted reports whether a connection failed because one side does not accept the other's certificate.
func IsUntrusted(err error) bool { return transport.IsUntrusted(err) }

// PlainRefusal answers a hello that comes without TLS.
func PlainRefusal() []byte { return transport.PlainRefusal() }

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
