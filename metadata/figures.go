package metadata

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Figures are this node's raft statistics. They are counted here because go-metrics, to which
// raft reports, is global and a process may run several nodes.
type Figures struct {
	Voter, LeaderKnown       bool // this node votes; it knows who leads
	Term                     uint64
	Last, Committed, Applied uint64 // indexes in raft's log
	Entries                  uint64 // that the log has: older ones are in a snapshot

	Elections     uint64 // times that this node has begun to stand for election
	Leaders       uint64 // times that a leader was found, after another one or none
	Unanswered    uint64 // heartbeats of this node, as the leader, that failed
	Appends       Times  // log appends, each with its sync
	AppendsFailed uint64 // including timeouts
	Proposals     Times  // to this node, as the leader, until they were applied here
	Snapshots     uint64 // taken here
	Restores      uint64 // snapshots restored, from the leader or at startup
}

// Figures returns this node's raft statistics.
func (s *Store) Figures() Figures {
	c := s.home.tally
	r := s.raft()
	_, known := s.Leader()
	self, _ := s.State().Member(s.self)
	x := Figures{
		Voter: self.Voter, LeaderKnown: known,
		Term: r.CurrentTerm(), Last: r.LastIndex(), Committed: r.CommitIndex(), Applied: r.AppliedIndex(),
		Elections: c.elections.Load(), Leaders: c.leaders.Load(), Unanswered: c.unanswered.Load(),
		Appends: c.appends.read(), AppendsFailed: c.appendsFailed.Load(), Proposals: c.proposals.read(),
		Snapshots: c.snapshots.Load(), Restores: c.restores.Load(),
	}
	first, err := r.disk.FirstIndex()
	if err == nil && first > 0 { // otherwise the log is empty or closed
		x.Entries = x.Last + 1 - first
	}
	return x
}

// TimesSteps is the number of bounded buckets in Times; one more holds all longer durations.
const TimesSteps = 12

// StepLimit is the upper end of a bucket of Times: 250 µs, and each further one twice the one before.
func StepLimit(i int) time.Duration { return 250 * time.Microsecond << i }

// Times is a histogram of durations.
type Times struct {
	Count   uint64
	Seconds float64                // their sum
	Steps   [TimesSteps + 1]uint64 // of Count, by StepLimit
}

// times accumulates Times. Its counters are not read atomically as a set.
type times struct {
	nanos atomic.Uint64
	steps [TimesSteps + 1]atomic.Uint64
}

func (t *times) note(took time.Duration) {
	i := 0
	for i < TimesSteps && took > StepLimit(i) {
		i++
	}
	t.steps[i].Add(1)
	t.nanos.Add(uint64(max(0, took)))
}

func (t *times) read() Times {
	x := Times{Seconds: time.Duration(t.nanos.Load()).Seconds()}
	for i := range t.steps {
		x.Steps[i] = t.steps[i].Load()
		x.Count += x.Steps[i]
	}
	return x
}

// tally holds the counters that raft does not keep itself.
type tally struct {
	elections, leaders, unanswered     atomic.Uint64
	appendsFailed, snapshots, restores atomic.Uint64
	appends, proposals                 times
}

// observe counts what raft tells its observers. It is raft's filter of observations, runs on
// raft's goroutines, and lets nothing through.
func (c *tally) observe(o *raft.Observation) bool {
	switch data := o.Data.(type) {
	case raft.RaftState:
		if data == raft.Candidate {
			c.elections.Add(1)
		}
	case raft.LeaderObservation:
		if data.LeaderID != "" {
			c.leaders.Add(1)
		}
	case raft.FailedHeartbeatObservation:
		c.unanswered.Add(1)
	}
	return false
}

// countedLogs is raft's log, with its appends counted.
type countedLogs struct {
	raft.LogStore
	tally *tally
}

// StoreLog implements raft.LogStore.
func (l *countedLogs) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l *countedLogs) StoreLogs(logs []*raft.Log) error {
	began := time.Now()
	err := l.LogStore.StoreLogs(logs)
	if err != nil {
		l.tally.appendsFailed.Add(1)
		return err
	}
	l.tally.appends.note(time.Since(began))
	return nil
}
