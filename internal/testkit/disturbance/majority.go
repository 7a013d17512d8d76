package disturbance

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
)

// voterRepairTime is how long raft may take to replace a voter that a row has destroyed.
const voterRepairTime = 10 * time.Second

// recoverLostMajority follows the playbook "The raft majority is lost", if the rows may have caused that and no leader appears.
// In all other cases the cluster must find a leader by itself.
func (st *Stage) recoverLostMajority() error {
	if !st.mayLackMajority || testcluster.TryWithin(st.t, st.c.Patience(), "raft has a leader", st.checkLeader) == nil {
		return nil
	}
	survivor, err := st.chooseSurvivor()
	if err != nil {
		return fmt.Errorf("raft has no leader: %w", err)
	}
	if err := st.c.TryStop(survivor); err != nil {
		return err
	}
	if err := st.recoverAt(survivor); err != nil { // it is refused if most voters have their log
		return fmt.Errorf("raft has no leader, and the recovery at %s fails: %w", survivor.Name(), err)
	}
	_, err = st.c.TryRestart(survivor)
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

// chooseSurvivor returns the member with the highest epoch. A fork is an error, because a recovery would hide it.
func (st *Stage) chooseSurvivor() (survivor *node.Node, _ error) {
	var highest ring.Epoch
	for _, n := range st.Serving() {
		parts := n.Parts()
		if parts == nil {
			continue
		}
		if fork := parts.Meta.Fork(); fork != "" {
			return nil, fmt.Errorf("%s says that the metadata has two histories: %s", n.Name(), fork)
		}
		if epoch := parts.Meta.State().Epoch; epoch > highest {
			survivor, highest = n, epoch
		}
	}
	if survivor == nil {
		return nil, errNoNode
	}
	return survivor, nil
}

// recoverAt is ringcore recover --yes for a stopped node.
func (st *Stage) recoverAt(n *node.Node) error {
	st.c.Logf("recover at %s", n.Name())
	_, err := node.Recover(st.t.Context(), node.Env{Network: st.c.Network()}, st.c.Dir(n), true, false)
	return err
}
