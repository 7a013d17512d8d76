package exact

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// These waits are for other replicas, so they grow with the round trip. None of them decides what is safe.

func (gs *Groups) trips() *roundtrip.Table { return gs.Config.RoundTrips }

// electionTime is how long a voter leaves a candidate to win.
func (gs *Groups) electionTime() time.Duration { return gs.trips().Wait(300*time.Millisecond, 3) }

// leaderSilence is the time after which a follower with uncommitted entries looks for a leader.
func (gs *Groups) leaderSilence() time.Duration { return gs.trips().Wait(time.Second, 4) }

// handOverTime is how long a leader pauses for its successor.
func (gs *Groups) handOverTime() time.Duration { return gs.trips().Wait(300*time.Millisecond, 3) }

// successorWait is the time for a whole hand-over.
func (gs *Groups) successorWait() time.Duration { return gs.trips().Wait(time.Second, 6) }

// successorAge is how old a leader's knowledge of a successor may be.
func (gs *Groups) successorAge() time.Duration { return gs.trips().Wait(500*time.Millisecond, 3) }

// leastTenure follows a failover: the leader serves what has waited, and the last one learns if it is isolated.
func (gs *Groups) leastTenure() time.Duration { return gs.trips().Wait(800*time.Millisecond, 4) }

// slowCommit is the age of a commit behind which no further command is logged, while a disk is behind.
func (gs *Groups) slowCommit() time.Duration { return gs.trips().WaitMajority(time.Second, 4) }

// renewAfter is the age of a lease at which a read renews it, early enough for a majority's answer to come in time.
func (gs *Groups) renewAfter() time.Duration {
	return max(consensus.SafeLease-gs.trips().WaitMajority(consensus.SafeLease/2, 2), consensus.SafeLease/8)
}
