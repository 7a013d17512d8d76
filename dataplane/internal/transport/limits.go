package transport

import "time"

// Bounds of one connection, inbound or outbound. Those of peers are higher, because one
// connection carries nearly all of a node's requests to another.
const (
	maxHello         = 4 << 10 // bytes of a hello's body
	shortBody        = 512     // bytes of a request that is allocated in a group, and never charged to the budget
	maxNonMemberBody = 1 << 20 // bytes of a request of a node that is no member

	maxQueued           = 16 << 20  // bytes that wait to be written; one frame may go past it
	maxPeerQueued       = 64 << 20  // maxQueued for a peer
	maxRequestBytes     = 64 << 20  // bytes of the requests under way on an accepted connection
	maxPeerRequestBytes = 256 << 20 // maxRequestBytes for a peer

	streamBuffer = 64 << 10  // bytes that a Stream gathers before it writes
	streamPiece  = 256 << 10 // bytes that a Stream writes at a time
	keepBuffer   = 1 << 20   // a Stream frees a larger buffer after use

	defaultMaxConns        = 4096
	defaultMaxInFlight     = 1024
	defaultMaxPeerInFlight = 16 << 10
)

// Times. They count from the monotonic clock only.
//
// The dial timeout, overdueAfter and hungAfter are floors, and grow with the round trip. The other timeouts limit callers
// that are not known yet, and cover several of the longest round trips. The rest are intervals, and wait for nobody.
const (
	defaultHelloTimeout = 5 * time.Second
	defaultDialTimeout  = time.Second
	nonMemberTimeout    = 10 * time.Second // of CallStranger, unless its context says less
	readTimeout         = 30 * time.Second // for the next bytes of a long request that has begun

	tickEvery    = 50 * time.Millisecond  // how late a deadline or a hung peer may be noticed
	redialWait   = 250 * time.Millisecond // between two attempts to reach a peer that is not up
	pingAfter    = 250 * time.Millisecond // silence after which a peer is pinged
	overdueAfter = 500 * time.Millisecond // silence after which an election does not wait for the peer
	hungAfter    = 900 * time.Millisecond // silence, despite a ping, after which the connection is closed
)

// Rate limits on pings to idle peers, so that idle traffic does not grow with the square of the
// cluster's size. They have no effect up to eleven nodes.
const (
	idlePings   = 2 // liveness pings per tickEvery, and as many again on bypasses
	clocksAsked = 8 // clock samples per clockEvery
)
