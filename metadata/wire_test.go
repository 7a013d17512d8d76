package metadata

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// sentPipeline notes what is sent.
type sentPipeline struct {
	raft.AppendPipeline
	sent []uint64 // up to where the log counts, in each message
}

func (p *sentPipeline) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent = append(p.sent, req.LeaderCommitIndex)
	return nil, nil //nolint:nilnil // as pipeline's
}

// TestQuietPipeline: a leader says what is new at once, and else a few times a second that it has
// nothing to say.
func TestQuietPipeline(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		to := &sentPipeline{}
		p := &pipeline{AppendPipeline: to}
		say := func(committed uint64, entries ...*raft.Log) (said int) {
			before := len(to.sent)
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{LeaderCommitIndex: committed, Entries: entries}, nil); err != nil {
				t.Fatal(err)
			}
			return len(to.sent) - before
		}
		for i, c := range []struct {
			committed uint64
			entries   []*raft.Log
			want      int
		}{{7, nil, 1}, {7, nil, 0}, {7, []*raft.Log{{Index: 8}}, 1}, {7, nil, 1}, {8, nil, 1}} {
			if said := say(c.committed, c.entries...); said != c.want {
				t.Errorf("message %d was sent %d times, want %d", i, said, c.want)
			}
		}
		time.Sleep(quietFor)
		if say(8)+say(8) != 2 {
			t.Error("a poll for a far follower's answer is dropped, so a leadership transfer spins")
		}
		p.unanswered.Add(-1)
		said := 0
		for range 100 {
			time.Sleep(20 * time.Millisecond)
			said += say(8)
		}
		if said < 16 || said > 20 {
			t.Errorf("%d messages in two seconds", said)
		}
	})
}
