package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Ready says whether this node serves. Another node's failure never makes a ready node unready.
func (v *View) Ready() (bool, []admin.Check) {
	c, err := v.node.Serving()
	member := admin.Check{Name: "member", OK: err == nil}
	leader := admin.Check{Name: "leader"}
	if err != nil {
		member.Detail = err.Error()
	} else {
		if me, _ := c.Meta.State().Member(c.Self.ID); me.Status == metadata.StatusJoining || me.Status == metadata.StatusLeft {
			member.OK = false
			member.Detail = "this node is " + string(me.Status)
		}
		if _, known := c.Meta.Leader(); known && c.Meta.LeaderContact() < 10*time.Second {
			leader.OK = true
		} else {
			leader.Detail = "no leader is known: data is served, the ring cannot change"
		}
	}
	drain := v.drainCheck()
	checks := []admin.Check{member, drain, leader} // informational: the leader and disk checks do not affect readiness
	ready := member.OK && drain.OK
	if c, err := v.node.Cluster(); err == nil {
		peers, slots := c.startChecks()
		ready = ready && peers.OK && slots.OK
		checks = append(checks, storageChecks(c.Vnodes)...)
		checks = append(checks, faultCheck(c.Vnodes.Faults()))
		checks = append(checks, peers, slots)
		if why := c.AwaitedLead(); why != "" { // after startChecks, since it begins when those have passed
			ready = false
			checks = append(checks, admin.Check{Name: "lead", Detail: why})
		}
		if loss := c.Meta.LostLog(); loss != nil { // the node serves its data all the same
			checks = append(checks, admin.Check{Name: raftCheck, Detail: loss.Error() + "; " + lostLogDetail})
		}
		if evidence := c.Meta.Fork(); evidence != "" {
			checks = append(checks, admin.Check{Name: forkCheck, Detail: "the cluster's metadata has two histories: " + evidence})
		}
		if check := c.foreignCheck(); !check.OK {
			ready = ready && !c.SplitOff()
			checks = append(checks, check)
		}
	} else {
		checks = append(checks, admin.Check{Name: "init", Detail: noCluster})
	}
	return ready, checks
}

// raftCheck is the name of the check that fails while a node has lost raft's log.
const raftCheck = "raft"

const lostLogDetail = "this node does not vote until a majority of the other voters has given it a new log, which needs a leader of release 9 or later"

// forkCheck is the name of the check that fails while a node knows that the metadata has two histories.
const forkCheck = "fork"

// noCluster is shown to callers without credentials too, since a node without a cluster knows no users.
const noCluster = "this node is waiting to join the cluster of its seeds (--join), and its log has the details. " +
	"If the cluster is new, start all seeds and run once: ringcore cluster init"

// foreignCheck fails if this node is alone and another cluster shares its addresses. It has then probably
// lost its data, and must not look healthy. A cluster of several members only warns.
func (c *Cluster) foreignCheck() admin.Check {
	warning := c.ForeignWarning()
	return admin.Check{Name: "cluster", OK: warning == "" || len(c.others()) > 0, Detail: warning}
}

// startChecks fail from a restart until the node has found its cluster and has what it missed.
func (c *Cluster) startChecks() (peers, slots admin.Check) {
	why := c.MissingContact()
	peers = admin.Check{Name: "peers", OK: why == "", Detail: why}
	slots = admin.Check{Name: "slots", OK: true}
	if n := c.Vnodes.Recovering(); n > 0 {
		slots.OK = false
		slots.Detail = fmt.Sprintf("%d slots answer no reads yet: they are getting the writes that this node missed", n)
	}
	return peers, slots
}

// Isolated is the advice for a node that has reached no other member since its start, though
// some hold data. Otherwise it is empty.
func (c *Cluster) Isolated() string {
	st := c.Meta.State()
	if c.Live.Met() || !slices.ContainsFunc(st.Members, func(m metadata.Member) bool { return m.ID != c.Self.ID && st.Holds(m.ID) > 0 }) {
		return ""
	}
	return "no other member was found since this node started: start them; " +
		"if they run at new addresses, restart this node with --join ADDR, the --addr of any of them"
}

// drainCheck is not OK while the node is about to stop.
func (v *View) drainCheck() admin.Check {
	check := admin.Check{Name: "draining", OK: true}
	if c, err := v.node.Cluster(); err == nil && c.Meta.Draining() {
		check.OK = false
		check.Detail = "this node is draining: others lead and coordinate in its place; to end that: ringcore node resume " + v.name
	}
	return check
}

// storageChecks checks the disk, the commit log and the stores. A node with a full disk stays
// ready: it serves reads, and refuses writes with an explanation.
func storageChecks(vnodes *host.Manager) []admin.Check {
	st, ok := vnodes.Stats()
	if !ok {
		return nil
	}
	disk := admin.Check{Name: "disk", OK: st.Space.Level == storage.Roomy, Detail: spaceDetail(&st.Space)}
	log := admin.Check{Name: "log", OK: true}
	if st.LogErr != nil {
		log.OK = false
		log.Detail = "lost: nothing is acknowledged any more, the node stops: " + st.LogErr.Error()
	} else if err := vnodes.JournalErr(); err != nil {
		log.OK = false
		log.Detail = "the journal is lost: nothing is acknowledged any more, the node stops: " + err.Error()
	}
	stores := admin.Check{Name: "stores", OK: len(st.FailedStores) == 0}
	if !stores.OK {
		stores.Detail = failedDetail(st.FailedStores)
	}
	return []admin.Check{disk, log, stores}
}

// roomCheck fails while this node, as a leader, refuses writes because its followers have reported full disks. It can still fail
// after their check "disk" has passed, until they answer the next heartbeat. The status shows it, and /readyz does not.
func (c *Cluster) roomCheck() admin.Check {
	var names []string
	for _, id := range c.Vnodes.FullDisks() {
		names = append(names, c.Name(id))
	}
	if len(names) == 0 {
		return admin.Check{Name: "room", OK: true}
	}
	slices.Sort(names)
	full := strings.Join(names, ", ")
	detail := "this node refuses writes to some partitions, because their replicas on " + full + " have reported a full disk: " +
		"make room there, and writes resume by themselves"
	return admin.Check{Name: "room", Detail: detail}
}

// spaceDetail says how much room there is, and what is refused.
func spaceDetail(s *storage.Space) string {
	if !s.Known {
		return "the system does not say how much is free"
	}
	mib := func(n int64) int64 { return n >> 20 }
	text := fmt.Sprintf("%d of %d MiB free; low below %d, critical below %d", mib(s.Free), mib(s.Total), mib(s.Low), mib(s.Critical))
	switch s.Level {
	case storage.Low:
		return text + ": partitions that would move here are refused; make room, or restart with a smaller --disk-low"
	case storage.Critical:
		return text + ": writes and partitions that would move here are refused, reads go on; make room, or let another node join and take partitions"
	}
	return text
}

// failedDetail names the stores that have failed, the first few of them.
func failedDetail(failed []storage.FailedStore) string {
	const named = 3
	var parts []string
	for _, f := range failed[:min(len(failed), named)] {
		parts = append(parts, fmt.Sprintf("%s: %v", f.Name, f.Err))
	}
	text := fmt.Sprintf("%d take no more writes until the node starts anew: %s", len(failed), strings.Join(parts, "; "))
	if len(failed) > named {
		text += "; …"
	}
	return text
}

// maxFaultsListed is how many damaged files a check lists; the rest are only counted.
const maxFaultsListed = 8

// faultCheck says which stored data is damaged. The node is ready all the same: it
// serves the rest, and the other replicas serve those partitions too.
func faultCheck(faults []host.Fault) admin.Check {
	check := admin.Check{Name: "storage", OK: len(faults) == 0}
	var told []string
	for _, f := range faults[:min(len(faults), maxFaultsListed)] {
		told = append(told, fmt.Sprintf("partition %d of service %s is %s (%s: %s)", f.Partition, f.Service, f.State, f.File, f.Reason))
	}
	if more := len(faults) - len(told); more > 0 {
		told = append(told, fmt.Sprintf("and %d more", more))
	}
	check.Detail = strings.Join(told, "; ")
	return check
}
