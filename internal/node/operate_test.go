package node

import (
	"errors"
	"testing"
	"time"
)

// A node that is alone does not wait for word from a leader: the time within which it leads
// is below the shortest that raft waits for that. Three tries, for machines under load.
func TestALoneNodeLeadsAtOnce(t *testing.T) {
	var took time.Duration
	for range 3 {
		n := testNode(t, Config{Name: "n1", HTTPAddr: off, RESPAddr: off})
		began := time.Now()
		eventually(t, "n1 leads", func() error {
			members, err := n.Admin().Members(t.Context())
			if err == nil && !members[0].Leader {
				err = errors.New("not yet")
			}
			return err
		})
		if took = time.Since(began); took < 900*time.Millisecond {
			return
		}
	}
	t.Errorf("it leads after %v", took)
}
