package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A node could be ready before it has ever led, so a release whose Lead fails would reach all nodes before the first call failed.
// Therefore a starting node sends empty batches, which run Lead and nothing else, to a partition that it should lead. If its Lead
// fails and a batch succeeds all the same, another replica serves, and the node stays unready. If nobody serves, the fault is not
// this node's, and an unready node would only take its other partitions and services from the load balancer.

const (
	// leadPatience is how long a node waits for its first Lead, and how long it remembers that another replica has served.
	leadPatience = time.Minute

	leadProbeTimeout = 2 * time.Second
	leadProbePause   = 100 * time.Millisecond
	failedProbePause = time.Second // once Lead has failed
)

// leadCheck is the state of the readiness check called lead.
type leadCheck struct {
	mu     sync.Mutex
	passed bool                 // it stays set: one bad record must not make all nodes unready
	begun  time.Time            // when the node was first able to lead; zero until then
	served map[string]time.Time // by service: when another replica last served a partition whose Lead has failed here
}

// startLeadCheck passes the check at once if no service has a Lead.
func (c *core) startLeadCheck() {
	hasLead := c.vnodes().HasLead()
	c.leads.passed = !hasLead
	if hasLead {
		c.leads.served = make(map[string]time.Time)
		c.tasks.Go(c.probeLeads)
	}
}

// awaitedLead says why the node is not ready yet. It is empty for good once the check has passed.
func (c *core) awaitedLead() string {
	why, _ := c.judgeLeads()
	return why
}

func (c *core) judgeLeads() (why string, passed bool) {
	check := &c.leads
	check.mu.Lock()
	defer check.mu.Unlock()
	if check.passed {
		return "", true
	}
	if check.begun.IsZero() {
		if !c.couldLead() {
			return "", false // other checks fail meanwhile
		}
		check.begun = time.Now()
	}
	for _, trial := range c.vnodes().LeadTrials() {
		switch {
		case trial.Err != nil && time.Since(check.served[trial.Service]) < leadPatience:
			return fmt.Sprintf("Lead of service %s fails on this node, while another replica serves: "+
				"mend the cause, or roll the release back: %v", trial.Service, trial.Err), false
		case time.Since(check.begun) >= leadPatience, c.isAtRest(trial.Service):
		case len(trial.Keys) > 0, c.mayGetPartitions():
			why = fmt.Sprintf("this node waits for at most a minute to see whether Lead of service %s works", trial.Service)
		}
	}
	check.passed = why == ""
	return why, check.passed
}

// couldLead reports whether the node is a member, and has passed the other checks of its start.
func (c *core) couldLead() bool {
	self, _ := c.meta.State().Member(c.self.ID)
	serves := c.n.core.Load() == c && c.n.whyNotServing() == ""
	return serves && self.Status != metadata.StatusJoining && c.missingContact() == "" && c.vnodes().Recovering() == 0
}

// isAtRest reports whether a service is paused, or the cluster takes no commands for it, as a standby does.
func (c *core) isAtRest(service string) bool {
	return c.brake.paused(wire.ServiceID(service)) || c.meta.Ring().Policy.RoleOf(service) != ring.Primary
}

// mayGetPartitions reports whether partitions are moving, as they do to a node that has just joined.
func (c *core) mayGetPartitions() bool { return len(c.others()) > 0 && !c.meta.State().Settled() }

// probeLeads sends the empty batches, until the check has passed.
func (c *core) probeLeads() {
	for round, pause := 0, leadProbePause; system.Sleep(c.ctx, pause); round++ {
		why, passed := c.judgeLeads()
		if passed {
			return
		}
		pause = leadProbePause
		if why == "" {
			continue
		}
		for _, trial := range c.vnodes().LeadTrials() {
			switch {
			case len(trial.Keys) == 0:
			case trial.Err != nil:
				c.probeFailedLead(trial.Service, trial.Keys[round%len(trial.Keys)])
				pause = failedProbePause
			case !c.isAtRest(trial.Service):
				_ = c.probeLead(trial.Service, trial.Keys[0]) // the next trial has the result
			}
		}
	}
}

// probeFailedLead finds out whether another replica serves. If this one has, its Lead has recovered, and the note is not read.
func (c *core) probeFailedLead(service, key string) {
	if err := c.probeLead(service, key); err != nil {
		return
	}
	c.leads.mu.Lock()
	defer c.leads.mu.Unlock()
	c.leads.served[service] = time.Now()
}

func (c *core) probeLead(service, key string) error {
	ctx, cancel := context.WithTimeout(c.ctx, c.trips.Wait(leadProbeTimeout, roundtrip.Call+roundtrip.Commit))
	defer cancel()
	_, err := c.router.Command(ctx, service, wire.Call{Key: []byte(key), Flags: wire.CallBatch})
	return err
}
