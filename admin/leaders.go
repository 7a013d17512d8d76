package admin

// LeaderView sums up the exact partitions that one node leads. Each service counts separately.
type LeaderView struct {
	Node       string `json:"node"`
	Partitions int    `json:"partitions"`  // that it leads
	Leased     int    `json:"leased"`      // those with a lease; idle ones have none
	FailedOver int    `json:"failed_over"` // those that it leads in place of their first replica
	Term       uint64 `json:"term"`        // the highest of their terms
	Elections  int64  `json:"elections"`   // won since its start
	HandOvers  int64  `json:"hand_overs"`  // begun since its start
}

// ConsensusView is the state of one replica of an exact partition.
type ConsensusView struct {
	Role    string `json:"role"` // leader, follower, restoring (it needs a snapshot) or recovering (it has lost its log)
	Term    uint64 `json:"term"`
	Last    uint64 `json:"last"`     // index of the newest entry in its log
	Commit  uint64 `json:"commit"`   // of the newest that it knows to be committed
	Applied uint64 `json:"applied"`  // of the newest that its records hold
	LeaseMS int64  `json:"lease_ms"` // what is left of a leader's lease; 0 while it is idle
}
