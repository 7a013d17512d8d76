package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const (
	policyRetryFirst = 20 * time.Millisecond
	policyRetryMost  = 500 * time.Millisecond
	policyTimeout    = 5 * time.Second // of one proposal
)

// followPolicy does what the ring's policy asks of this node, until the core closes.
func (c *core) followPolicy() {
	delay := policyRetryFirst
	var locks kv.LockBarrier
	for {
		changed := c.meta.Changed()
		var retry <-chan time.Time
		if err := errors.Join(c.convert(&locks), c.registerServices()); err != nil {
			c.n.log.Debug("policy not applied yet", "err", err)
			retry = time.After(delay)
			delay = min(2*delay, policyRetryMost)
		} else {
			delay = policyRetryFirst
		}
		select {
		case <-changed:
		case <-retry:
		case <-c.ctx.Done():
			return
		}
	}
}

// convert converts this node's slots, if the cluster waits for that.
func (c *core) convert(locks *kv.LockBarrier) error {
	if c.meta.Ring().Policy.Pending[c.self.ID] == 0 || c.registry.blocksConversion() {
		return nil
	}
	basis, err := c.vnodes().Convert(c.ctx)
	if err != nil {
		return err
	}
	policy := &c.meta.Ring().Policy
	if policy.Changed != basis {
		return errors.New("the policy has changed meanwhile")
	}
	if !c.n.cfg.WithoutKV && !locks.Open(policy, func() [][]byte { return lockProbe().Values(c.vnodes()) }) {
		return errors.New("transactions from before the change still hold locks")
	}
	propose := func() error { return c.proposePolicy(metadata.Converted(c.self.ID, basis)) }
	if !lowersReplicas(policy) {
		return propose()
	}
	// The last node to report makes the lower count take effect, which may depose all leaders. Without a majority of raft's voters,
	// each retry would keep their calls of WhileLeading resigned.
	if c.meta.LeaderContact() > c.trips.Wait(time.Second, roundtrip.Call) {
		return errors.New("raft has no leader")
	}
	return c.vnodes().AfterResigning(c.ctx, resignation.Scope{}, propose)
}

func lowersReplicas(policy *ring.Policy) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(policy.Services)), func(count ring.Count) bool { return count.Next > 0 })
}

// registerServices records the replica counts of new services in the metadata, so that nodes which join
// later use them whatever their program says. That ends rollback to older metadata versions, so a cluster
// that is still on one waits until a program's N differs from the count in use.
func (c *core) registerServices() error {
	st := c.meta.State()
	me, _ := st.Member(c.self.ID)
	if me.Staged {
		return nil
	}
	declared, _ := me.Inventory()
	fresh := make(map[string]int)
	for _, s := range c.n.cfg.Services {
		removing := st.Removed[s.Name] > declared.Removed // what runs here is the removed service
		if _, known := st.Ring.Policy.Services[s.Name]; !known && !removing {
			fresh[s.Name] = c.vnodes().Replicas()[s.Name]
		}
	}
	differs := slices.ContainsFunc(c.n.cfg.Services, func(s vnodes.Service) bool { return fresh[s.Name] != s.N })
	if len(fresh) == 0 || st.Format < metadata.PolicyVersion && !differs || st.Common(metadata.MetadataCapability) < metadata.PolicyVersion {
		return nil
	}
	return c.proposePolicy(metadata.Register(fresh))
}

func (c *core) proposePolicy(cmd metadata.Command) error {
	ctx, cancel := context.WithTimeout(c.ctx, policyTimeout)
	defer cancel()
	return c.meta.Propose(ctx, cmd)
}
