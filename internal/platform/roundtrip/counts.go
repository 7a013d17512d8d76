package roundtrip

// How many round trips a wait allows for the usual kinds of work: at least twice what they take.
const (
	// Reply is a request on an open connection, which the other node answers itself.
	Reply = 2
	// Call is a request on an open connection, which the other node may pass on once.
	Call = 4
	// Stream is a request on a new connection, after the handshakes of TCP, TLS and the nodes.
	Stream = 8
	// Commit is a proposal to raft, which is forwarded, replicated, and fetched.
	Commit = 8
	// Transaction is a two-phase commit, from its first lock to the removal of its last.
	Transaction = 20
	// Hold is how long a cut makes new transactions and deliveries wait: those under way end, and polls show it.
	Hold = 28
	// Ballot is the longest pause for the switch of a resize.
	Ballot = 48
	// Request is the default timeout of a caller's request, which must outlast a Hold or a Ballot.
	Request = 64
)
