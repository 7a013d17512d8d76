package disturbance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// recoverLostMajority follows the playbook "The raft majority is lost", if the rows may have caused that and no leader appears.
//
// It takes two rows with LosesVoter, of which the second comes before raft has replaced what the first has lost. After
// fewer, the cluster must find a leader by itself. It must also while most voters have their log, and the recovery is then refused.
func (st *Stage) recoverLostMajority() error {
	losses := 0
	for _, s := range st.scenes {
		if s.row.LosesVoter {
			losses++
		}
	}
	if losses < 2 || testcluster.TryWithin(st.t, st.c.Patience(), "raft has a leader", st.checkLeader) == nil {
		return nil
	}
	survivor := slices.MaxFunc(st.Serving(), func(a, b *node.Node) int {
		return cmp.Compare(a.Parts().Meta.State().Epoch, b.Parts().Meta.State().Epoch)
	})
	st.c.Stop(survivor)
	if err := st.recoverAt(survivor); err != nil {
		return fmt.Errorf("raft has no leader, and the recovery at %s fails: %w", survivor.Name(), err)
	}
	_, err := st.c.TryRestart(survivor)
	return err
}

func (st *Stage) checkLeader() error {
	for _, n := range st.Serving() {
		if _, err := st.latestState(n); err == nil {
			return nil
		}
	}
	return errors.New("no member reaches one")
}

// recoverAt is ringcore recover --yes for a stopped node.
func (st *Stage) recoverAt(n *node.Node) error {
	st.c.Logf("recover at %s", n.Name())
	_, err := node.Recover(st.t.Context(), node.Env{Network: st.c.Network()}, st.c.Dir(n), true, false)
	return err
}
