package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// Survey is what Recover finds and would do.
type Survey struct {
	Name, Dir  string
	ClusterID  string
	Generation uint64     // the generation that recovery would start
	Epoch      uint64     // epoch of the metadata that recovery would start from
	Members    []Survivor // the members that have not left
}

// Survivor is a member as Recover finds it.
type Survivor struct {
	Name, Addr string
	Voter      bool // before the recovery
	Self       bool
	Answers    bool
	Epoch      uint64 // its latest epoch, if it answers
}

// surveyTimeout bounds the question to each member; all are asked at once.
const surveyTimeout = 2 * time.Second

// Recover implements ringcore.Recover.
func Recover(ctx context.Context, env Env, dir string, commit, acceptLoss bool) (Survey, error) {
	d, err := openDir(dir)
	if err != nil {
		return Survey{}, err
	}
	survey, err := d.recover(ctx, env, commit, acceptLoss)
	return survey, errors.Join(err, d.keepOwner(survey.ClusterID), d.close())
}

// keepOwner gives the files that a recovery may create to the owner of the directory. An operator often runs it as root,
// and the node's own user could not read them.
func (d *dataDir) keepOwner(cluster string) error {
	err := system.GiveToOwnerOf(filepath.Join(d.path, "clusters"), filepath.Join(d.path, lockFile))
	if cluster != "" {
		err = errors.Join(err, system.GiveToOwnerOf(d.cluster(cluster), filepath.Join(d.cluster(cluster), "state.json")))
	}
	return err
}

// metadataFiles describes the files of the node's closed metadata.Store.
func (d *dataDir) metadataFiles(id *identity) metadata.Config {
	return metadata.Config{Dir: d.cluster(id.ClusterID), Self: metadata.Member{ID: id.NodeID}, Marks: d.marks}
}

// nextGeneration returns the node's State, and the first of the generation that it would begin. votes says whether the
// node could start and vote without a recovery.
func (d *dataDir) nextGeneration(id *identity) (st, next *metadata.State, votes bool, err error) {
	files := d.metadataFiles(id)
	st, err = d.loadState(id.ClusterID)
	switch loss := err; {
	case errors.Is(loss, errLostState):
		if st, err = files.ReplayLog(); err != nil {
			return nil, nil, false, wire.Errorf(wire.Refused, "%v, and %v: mount their volume, or recover on another node. "+
				"If no node has either file, the cluster's metadata is lost: restore a backup into a new cluster", loss, err)
		}
	case err != nil:
		return nil, nil, false, err
	default:
		votes = files.CheckLog(st) == nil && !files.Forked(st)
	}
	if votes {
		next, err = metadata.Recovered(st, id.NodeID)
	} else {
		next, err = st.NextGeneration(id.NodeID)
	}
	return st, next, votes, err
}

func (d *dataDir) recover(ctx context.Context, env Env, commit, acceptLoss bool) (Survey, error) {
	id, err := d.load("")
	if err != nil {
		return Survey{}, err
	}
	switch {
	case id.ClusterID == "" || id.Join != nil:
		return Survey{}, wire.Errorf(wire.Refused, "%s holds no node that belongs to a cluster", d.path)
	case id.Left:
		return Survey{}, wire.Errorf(wire.Refused, "node %s has left its cluster: recover on another node", id.Name)
	case id.Outlived != "":
		return Survey{}, wire.Errorf(wire.Refused, "the cluster was recovered on another node already: %s", id.Outlived)
	}
	folder := d.cluster(id.ClusterID)
	st, next, votes, err := d.nextGeneration(id)
	if err != nil {
		return Survey{}, err
	}
	held, err := host.HeldEpoch(filepath.Join(folder, "vnodes"))
	if err != nil && !acceptLoss {
		return Survey{}, wire.Errorf(wire.DataLoss, "the records here may be newer than the metadata (%v): recover on another node", err)
	}
	survey := Survey{Name: id.Name, Dir: d.path, ClusterID: id.ClusterID, Generation: next.Generation().N, Epoch: uint64(st.Epoch)}
	trust, err := id.lastTrust()
	if err != nil {
		return Survey{}, err
	}
	found, untrusted := askMembers(ctx, dataplane.Identity{Trust: trust, Network: env.Network}, st, id.NodeID, openBook(filepath.Join(folder, "peers.json"), slog.New(slog.DiscardHandler)))
	voters, alive := 0, 0
	forked := d.metadataFiles(id).Forked(st) // a majority is of no use then
	var refusal, behind error
	for _, m := range st.Members {
		if m.Gone() {
			continue
		}
		i, answers := found[m.ID]
		s := Survivor{Name: m.Name, Addr: m.Addr, Voter: m.Voter, Self: m.ID == id.NodeID, Answers: answers, Epoch: i.Epoch}
		survey.Members = append(survey.Members, s)
		forked = forked || i.Forked
		if m.Voter {
			voters++
			otherVotes := answers && !i.LostLog
			if otherVotes || s.Self && votes {
				alive++
			}
		}
		switch {
		case i.Generation.N > st.Generation().N:
			refusal = wire.Errorf(wire.Refused, "the cluster was recovered already, as %s says: start this node, and it follows", m.Name)
		case behind == nil && i.Epoch > uint64(st.Epoch):
			behind = wire.Errorf(wire.DataLoss, "%s knows changes up to epoch %d, this node up to %d: recover there, so that none is lost", m.Name, i.Epoch, st.Epoch)
		case behind == nil && i.Epoch == uint64(st.Epoch) && i.Placement != 0 && i.Placement != st.Placement():
			behind = wire.Errorf(wire.DataLoss, "%s has another history, in which some partitions are on other nodes. What only those nodes hold "+
				"would be lost, so first copy the data directories of all nodes", m.Name)
		}
	}
	if behind == nil && held > st.Epoch { // slots have moved since, and the copies that they came from are deleted
		behind = wire.Errorf(wire.DataLoss, "the records here are of epoch %d, and a crash has left metadata of epoch %d only: recover on another node, or start this one "+
			"and the others that are left, until they have told each other what they know", held, st.Epoch)
	}
	if refusal == nil && alive > voters/2 && !forked {
		refusal = wire.Errorf(wire.Refused, "%d of %d voters are there with raft's log: that is a majority, and nothing is lost; start this node", alive, voters)
	}
	if refusal == nil && !acceptLoss {
		refusal = cmp.Or(behind, untrusted)
	}
	if refusal != nil || !commit {
		return survey, refusal
	}
	return survey, metadata.Found(folder, next)
}

// askMembers probes the other members of st concurrently. The error names a member whose probe
// failed on a certificate, and which may therefore still be running.
func askMembers(ctx context.Context, who dataplane.Identity, st *metadata.State, self ring.NodeID, book *addressBook) (found map[ring.NodeID]introduceReply, untrusted error) {
	ctx, limit := withPatience(ctx, &who, surveyTimeout)
	defer limit.stop()
	var mu sync.Mutex
	var asked sync.WaitGroup
	found = make(map[ring.NodeID]introduceReply)
	for _, m := range st.Members {
		if m.ID == self || m.Gone() {
			continue
		}
		addrs := []string{m.Addr}
		if i, ok := book.get(m.ID); ok && i.Addr != m.Addr {
			addrs = append(addrs, i.Addr)
		}
		asked.Go(func() {
			i, err := probeMember(ctx, who, addrs, st.ClusterID, m.ID)
			mu.Lock()
			defer mu.Unlock()
			if i.NodeID != "" {
				found[m.ID] = i
			} else if err != nil {
				untrusted = wire.Errorf(wire.DataLoss, "%s may be running, and a recovery would then split the cluster: "+
					"give this node the cluster's current certificates and start it (%v)", m.Name, err)
			}
		})
	}
	asked.Wait()
	return found, untrusted
}

// probeMember returns the introduction of member id from the first of addrs where it answers.
func probeMember(ctx context.Context, who dataplane.Identity, addrs []string, cluster string, id ring.NodeID) (_ introduceReply, untrusted error) {
	for _, addr := range addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			continue
		}
		i, err := introduceTo(ctx, addr, who, wire.Introduction{})
		if err == nil && i.ClusterID == cluster && i.NodeID == string(id) {
			return i, nil
		}
		if dataplane.IsUntrusted(err) {
			untrusted = err
		}
	}
	return introduceReply{}, untrusted
}

// lostRecoveryAdvice is for a node that has heard of a recovery, and may find nobody to follow.
const lostRecoveryAdvice = "if the node on which ringcore recover ran is lost for good, run ringcore recover again on a survivor"

// sawGeneration handles a member that has another generation. If that is newer, this node stops
// serving until it has adopted the new metadata. Connection readers call it, so it must not block.
func (c *core) sawGeneration(from ring.NodeID, generation uint64) {
	if from == c.self.ID || generation <= c.generation.N || !c.hasMeta.Load() || !c.isCurrent(from) || c.n.outdated.Swap(true) {
		return
	}
	c.n.log.Warn("the cluster was recovered: this node serves nothing until it has followed", "peer", from, "generation", generation,
		"advice", lostRecoveryAdvice)
	c.n.newer <- newerGeneration{c, from} // cannot block: the buffer is empty while outdated is false
}

// otherGeneration handles a handshake with another generation. Handshakes can be forged, so it
// verifies with the member. Connection handlers call it, so it must not block.
func (c *core) otherGeneration(from ring.NodeID, _ wire.Generation) {
	if addr, ok := c.resolve(from); ok {
		c.addrAnnounced(from, addr)
	}
}

// verifiedGeneration is sawGeneration for a generation that the member has confirmed. It also
// detects two separate recoveries with the same generation number.
func (c *core) verifiedGeneration(from ring.NodeID, g wire.Generation) {
	if g.N == c.generation.N && g != c.generation {
		c.n.log.Error("the cluster was recovered twice, on two nodes: stop the nodes of one side, and recover on the other once more",
			"peer", from, "generation", g.String(), "own", c.generation.String())
	}
	c.sawGeneration(from, g.N)
}

// newerGeneration reports that core has seen a newer generation at the member from.
type newerGeneration struct {
	core *core
	from ring.NodeID
}

// followGenerations takes over the metadata of later generations, until the node closes.
func (n *Node) followGenerations() {
	for {
		select {
		case g := <-n.newer:
			n.followGeneration(g.core, g.from)
		case <-n.ctx.Done():
			return
		}
	}
}

// followGeneration requests the newer generation's State until a member answers, and switches to
// it. A node that was removed, or whose history has diverged, stops permanently.
func (n *Node) followGeneration(c *core, from ring.NodeID) {
	n.lifecycle.Lock() // waits for a core that is still opening
	open := n.core.Load() == c
	n.lifecycle.Unlock()
	if !open {
		n.outdated.Store(false)
		return
	}
	c.vnodes().Freeze(true)
	for wait := 20 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := n.askGeneration(c, from)
		if err == nil || n.ctx.Err() != nil {
			return
		}
		n.log.Info("newer generation not followed yet", "peer", from, "err", err)
		if !system.Sleep(n.ctx, wait) {
			return
		}
	}
}

// askGeneration makes one attempt to get the newer State, asking the known members and the seeds.
func (n *Node) askGeneration(c *core, from ring.NodeID) error {
	addrs := append([]string(nil), n.cfg.Join...)
	for _, id := range append([]ring.NodeID{from}, c.others()...) {
		if addr, ok := c.resolve(id); ok {
			addrs = append([]string{addr}, addrs...)
		}
	}
	var errs []error
	older := 0
	for _, addr := range addrs {
		i, err := c.introduce(addr)
		switch {
		case err == nil && i.ClusterID == c.clusterID && i.Generation.N <= c.generation.N:
			older++
			continue
		case err != nil || i.ClusterID != c.clusterID:
			errs = append(errs, fmt.Errorf("%s: %w", addr, errors.Join(err)))
			continue
		}
		reply, err := n.askToJoin(n.ctx, addr, c.trust.Trust, metadata.JoinRequest{Member: c.self, Follow: true})
		if e, ok := errors.AsType[*wire.Error](err); ok && (e.Code == wire.Refused || e.Code == wire.NotSupported) {
			n.fail(fmt.Errorf("the cluster was recovered, and does not take this node back: %w", err))
			return nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", addr, err))
			continue
		}
		return n.moveGeneration(c, reply)
	}
	if older == len(addrs) { // all answered, and none has a newer generation
		n.log.Warn("no member is of a later generation after all: this node goes on")
		c.vnodes().Freeze(false)
		n.outdated.Store(false)
		return nil
	}
	return errors.Join(errs...)
}

// moveGeneration closes the core and opens the same cluster with its newer State, which
// is on disk before anything is served from it.
func (n *Node) moveGeneration(c *core, reply metadata.JoinReply) error {
	next, err := metadata.Decode(reply.State)
	if err != nil {
		return fmt.Errorf("the cluster's answer: %w", err)
	}
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed || n.core.Load() != c {
		return nil
	}
	n.closeCore(c)
	if err := c.meta.State().Follows(next, c.vnodes().HeldEpoch()); err != nil { // both are final now that c is closed
		n.markStale(err)
		return nil
	}
	if err := n.openCore(c.clusterID, next); err != nil {
		n.fail(fmt.Errorf("open generation %v of the cluster: %w", next.Generation(), err))
		return nil
	}
	n.outdated.Store(false)
	n.notify()
	n.log.Info("following the recovered cluster", "generation", next.Generation().String(), "epoch", next.Epoch)
	return nil
}

// markStale stops a node whose records have diverged from the recovered cluster's history, and
// persists that so that it cannot restart. n.lifecycle is held.
func (n *Node) markStale(why error) {
	n.id.Outlived = why.Error()
	if err := n.dir.save(n.id); err != nil {
		n.log.Error("not noted on disk", "err", err)
	}
	n.fail(staleError(n.dir.path, why.Error()))
}

func staleError(dir, why string) error {
	return fmt.Errorf("the cluster was recovered without this node, and its records do not fit any more: %s. To replace it, %s", why, newNodeAdvice(dir))
}

// whyNotServing returns why the running node refuses requests; empty if it serves.
func (n *Node) whyNotServing() string {
	switch {
	case n.joining.Load():
		return "this node is joining another cluster and serves nothing until it has"
	case n.outdated.Load():
		return "the cluster was recovered without this node, which serves nothing until it has followed: " + lostRecoveryAdvice
	case n.setBack.Load():
		return "this node's data directory is an old copy, so it stops: ask another node, and see this one's log"
	}
	return ""
}
