package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A data directory may be set back to a copy from a time when its node was the cluster's only member. That node elects
// itself, and refuses the other members as strangers, so no protocol of the cluster would ever correct it. Therefore a
// lone node asks its seeds, before it starts and for as long as it is alone. If one has a later ring of the same
// cluster that lists the node, it stops.
//
// Only an answer from an address in --join is evidence. Without TLS a caller can claim anything, so a call merely makes
// the node ask sooner.
//
// A node that merely lags is never taken for an old copy. A lone node is the only voter, so it has every State before anybody
// else, and it compares an answer with the State that it has afterwards. Only state.json may lag, after a crash, and raft's
// log then has the rest.

const (
	// ringTimeout bounds the request for a seed's ring. Only a node to which a seed has named a later epoch waits for it.
	ringTimeout = 5 * time.Second
	// seedPause is the shortest time between two rounds of questions, however many calls arrive.
	seedPause = 200 * time.Millisecond
)

// laterRing is the evidence that a lone node's directory is an old copy. It is kept in node.json, so that the node does
// not serve after a restart during which its seeds are silent.
type laterRing struct {
	Epoch    ring.Epoch `json:"epoch"`
	Evidence string     `json:"evidence"`
	Removal  string     `json:"removal,omitempty"` // how to have the cluster remove the node; empty if it has
}

// refusal says why the node in dir serves nothing, and what to do.
func (l *laterRing) refusal(dir string) error {
	return fmt.Errorf("the data directory %s is an old copy, so this node serves nothing: it is the only member here, but %s. "+
		"If you have the node's latest directory, put that back. Otherwise %s%s. "+
		"To serve the old data as a separate cluster, start without --join, where no client of the real cluster reaches it",
		dir, l.Evidence, l.Removal, newNodeAdvice(dir))
}

// checkNotSetBack refuses the start of a lone node for which a seed has a later ring, or had one at an earlier start. st is
// from state.json.
func (n *Node) checkNotSetBack(ctx context.Context, st *metadata.State, seeds seedList) error {
	logged, err := n.dir.metadataFiles(n.id).ReplayLog()
	if err == nil && logged.Epoch > st.Epoch { // metadata.Open deals with a log that is lost
		st = logged
	}
	if !n.isAloneIn(st) {
		n.loggedEpoch = st.Epoch
		return n.replaceEarlyState(ctx, st)
	}
	// The seeds come before the note, whose advice the operator may have followed since.
	if later := n.findLaterRing(ctx, seeds, func() *metadata.State { return st }); later != nil {
		n.noteSetBack(later)
		return later.refusal(n.dir.path)
	}
	if noted := n.id.SetBack; noted != nil && noted.Epoch > st.Epoch { // a recovery since then has a higher epoch
		return noted.refusal(n.dir.path)
	}
	return nil
}

// replaceEarlyState fetches state.json from another member. The node is alone in that file, and not in logged, the State at
// the end of raft's log. If it is one of several voters there, it cannot commit that log by itself, and would refuse the
// leader as a stranger.
func (n *Node) replaceEarlyState(ctx context.Context, logged *metadata.State) error {
	if countVoters(logged) == 1 {
		return nil
	}
	const early = "state.json is from a time when this node was alone"
	folder := n.dir.cluster(n.id.ClusterID)
	st, err := n.fetchState(ctx, folder)
	if err == nil && st.Generation() != logged.Generation() {
		err = errors.New("the cluster was recovered since")
	}
	if err != nil {
		n.log.Warn(early+", and was not replaced: if this node does not find its cluster, delete that file, and start it after the others", "dir", folder, "err", err)
		return nil
	}
	n.log.Error("the cluster's metadata was fetched from another member", "err", early)
	return metadata.Found(folder, st)
}

func (n *Node) isAloneIn(st *metadata.State) bool { return len(st.Others(n.nodeID)) == 0 }

// noteSetBack saves the evidence, or deletes it if later is nil. n.lifecycle is held, or the node is starting.
func (n *Node) noteSetBack(later *laterRing) {
	n.id.SetBack = later
	if err := n.dir.save(n.id); err != nil {
		n.log.Error("not noted on disk", "err", err)
	}
}

// watchSeeds asks the seeds whenever this node is the only member, until the core closes or one has a later ring.
func (c *core) watchSeeds() {
	n := c.n
	addrs := slices.DeleteFunc(slices.Clone(n.cfg.Join), func(addr string) bool { return addr == c.self.Addr })
	if len(addrs) == 0 {
		return
	}
	isAlone := func(st *metadata.State) bool { return st.Epoch >= n.loggedEpoch && n.isAloneIn(st) }
	for c.ctx.Err() == nil {
		if !isAlone(c.meta.State()) {
			c.otherHistory.Store(nil)
		}
		if _, err := c.meta.Await(c.ctx, isAlone); err != nil {
			return
		}
		seeds := n.askSeeds(c.ctx, addrs, time.Second)
		if later := n.findLaterRing(c.ctx, seeds, c.meta.State); later != nil {
			c.stopAsSetBack(later)
			return
		}
		c.noteOtherHistory(seeds)
		system.Sleep(c.ctx, seedPause)
		select {
		case <-c.strangerCalled:
		case <-time.After(callEvery - seedPause):
		case <-c.ctx.Done():
		}
	}
}

// stopAsSetBack ends all serving at once, and then the node.
func (c *core) stopAsSetBack(later *laterRing) {
	n := c.n
	n.setBack.Store(true)
	c.tries.Hold(true)
	n.tasks.Go(func() { // the core's own goroutines must not take n.lifecycle
		n.lifecycle.Lock()
		defer n.lifecycle.Unlock()
		n.noteSetBack(later)
		n.fail(later.refusal(n.dir.path))
	})
}

// findLaterRing fetches the State of each seed that names a later epoch of this cluster, and returns the first that
// supersedes the node's own; nil if none does. own returns the node's newest State.
func (n *Node) findLaterRing(ctx context.Context, seeds seedList, own func() *metadata.State) *laterRing {
	latestFirst := func(a, b seed) int { return cmp.Compare(b.node.Epoch, a.node.Epoch) } // the advice rests on the ring
	for _, s := range slices.SortedStableFunc(slices.Values(seeds), latestFirst) {
		st := own()
		isLater := s.node.ClusterID == st.ClusterID && ring.Epoch(s.node.Epoch) > st.Epoch
		if !isLater || hasRemoved(st, ring.NodeID(s.node.NodeID)) {
			continue
		}
		theirs, err := n.fetchRing(ctx, s)
		if err != nil {
			n.log.Debug("a seed's ring was not fetched", "addr", s.addr, "err", err)
			continue
		}
		st = own()
		if n.isAloneIn(st) && supersedes(theirs, st, n.nodeID) {
			return &laterRing{
				Epoch: theirs.Epoch,
				Evidence: fmt.Sprintf("its seed %s at %s has a later ring of the same cluster, with other members (epoch %d; here it is %d)",
					s.node.Name, s.addr, theirs.Epoch, st.Epoch),
				Removal: n.removalAdvice(s, theirs),
			}
		}
	}
	return nil
}

// fetchRing asks for a seed's State as a member does, which all releases answer. The seed refuses a node that its ring
// does not list.
func (n *Node) fetchRing(ctx context.Context, s seed) (*metadata.State, error) {
	who := n.stranger()
	who.ClusterID = s.node.ClusterID
	who.Generation = s.node.Generation
	ctx, limit := withPatience(ctx, &who, ringTimeout)
	defer limit.stop()
	encoded, err := who.AskRing(ctx, s.addr, ring.NodeID(s.node.NodeID))
	if err != nil {
		return nil, err
	}
	return metadata.Decode(encoded)
}

// supersedes reports whether theirs is a later State in the history of own, in which self is alone. Where the histories
// are seen to have forked, neither is the later one.
func supersedes(theirs, own *metadata.State, self ring.NodeID) bool {
	_, listed := theirs.Member(self) // also if it has been removed since
	others := theirs.Others(self)
	switch {
	case theirs.ClusterID != own.ClusterID, theirs.Epoch <= own.Epoch, !listed:
		return false
	case len(others) == 0: // a copy of this very node, which may just have counted more changes
		return false
	case slices.ContainsFunc(others, func(id ring.NodeID) bool { return hasRemoved(own, id) }):
		return false
	}
	return theirs.Generation() == own.Generation() || own.Follows(theirs, 0) == nil
}

// hasRemoved reports whether id has left st's cluster, and can never join it again.
func hasRemoved(st *metadata.State, id ring.NodeID) bool {
	m, known := st.Member(id)
	return known && m.Gone() && !m.Home
}

// removalAdvice says how to remove this node from the cluster of s, whose State is theirs. It is empty if that is done.
func (n *Node) removalAdvice(s seed, theirs *metadata.State) string {
	me, _ := theirs.Member(n.nodeID)
	if me.Gone() {
		return ""
	}
	advice := ""
	if me.Voter && countVoters(theirs) < 3 {
		advice = "stop " + s.node.Name + ", run ringcore recover --data-dir DIR --yes on its data directory, and start it again, " +
			"because raft has no majority without this node; then "
	}
	advice += "remove this node: ringcore cluster force-remove " + system.ShellWord(me.Name) + " --stopped --commit"
	if s.node.HTTPAddr != "" {
		advice += " --endpoint " + system.ShellWord(n.cfg.scheme()+s.node.HTTPAddr)
	}
	if n.tls != nil {
		advice += " --certs-dir DIR, where DIR has an administrator's certificate; issue a new certificate for this machine"
	}
	return advice + "; then "
}

func countVoters(st *metadata.State) (voters int) {
	for i := range st.Members {
		if st.Members[i].Voter {
			voters++
		}
	}
	return voters
}

// noteOtherHistory warns if a seed is a member of this cluster that this lone node has never had. The seed's ring is no
// later one, so the node cannot tell which side matters, and goes on serving.
func (c *core) noteOtherHistory(seeds seedList) {
	st := c.meta.State()
	unknown := seeds.those(func(s seed) bool {
		_, known := st.Member(ring.NodeID(s.node.NodeID))
		return !known && s.node.ClusterID == c.clusterID && s.node.Generation == c.generation
	})
	if len(unknown) == 0 {
		c.otherHistory.Store(nil)
		return
	}
	c.otherHistory.Store(new(fmt.Sprintf("%s at %s answers at the address of a seed, and has another history of this cluster, in which it is a member. "+
		"This node's data directory may be an old copy, which answers without the data of the others: %s", unknown[0].node.Name, unknown[0].addr, twoClustersAdvice)))
}
