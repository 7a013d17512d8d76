package exact

import (
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// These timeouts wait for other replicas, so they grow with the round trip. They affect only availability: a wrong
// value cannot break consistency.

func (gs *Groups) trips() *roundtrip.Table { return gs.Config.RoundTrips }

// electionTime is how long a voter gives a candidate to win, before it campaigns itself.
func (gs *Groups) electionTime() time.Duration { return gs.trips().Wait(300*time.Millisecond, 3) }

// leaderSilence is the time after which a follower with uncommitted entries looks for a leader.
func (gs *Groups) leaderSilence() time.Duration { return gs.trips().Wait(time.Second, 4) }

// handOverTime is how long a leader holds requests while its successor catches up, before it gives the hand-over up.
func (gs *Groups) handOverTime() time.Duration { return gs.trips().Wait(300*time.Millisecond, 3) }

// successorWait is the time allowed for a whole transfer of leadership, including the successor's election.
func (gs *Groups) successorWait() time.Duration { return gs.trips().Wait(time.Second, 6) }

// successorAge is how recently a follower must have answered, for the leader to hand over to it.
func (gs *Groups) successorAge() time.Duration { return gs.trips().Wait(500*time.Millisecond, 3) }

// leastTenure is how long a leader that was elected in a failover stays, before it hands over to a preferred replica.
// It serves the waiting requests meanwhile, and the former leader has time to notice whether it is cut off.
func (gs *Groups) leastTenure() time.Duration { return gs.trips().Wait(800*time.Millisecond, 4) }

// slowCommit is how long an entry may stay uncommitted, while writes are throttled for a slow disk, before the leader
// stops logging further commands.
func (gs *Groups) slowCommit() time.Duration { return gs.trips().WaitMajority(time.Second, 4) }

// renewAfter is the age of a lease at which a read renews it, early enough for a majority's answer to come in time.
func (gs *Groups) renewAfter() time.Duration {
	return max(consensus.SafeLease-gs.trips().WaitMajority(consensus.SafeLease/2, 2), consensus.SafeLease/8)
}
