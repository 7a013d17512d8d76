package node

import (
	"context"
	"encoding/json"
	"iter"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// addressBook holds the addresses that members last announced. After restarts at new addresses it
// is ahead of the committed metadata, so it is persisted: otherwise members that move twice before
// they can commit would not find each other.
type addressBook struct {
	path string
	log  *slog.Logger

	mu         sync.Mutex // held for a map operation, and to write the small file when something is new
	entries    map[ring.NodeID]wire.Introduction
	former     formerListeners
	unverified map[ring.NodeID]string // announced addresses; one goroutine per entry verifies it
}

// openBook reads the file at path. The book is only a cache, so a missing or damaged file yields an
// empty one.
func openBook(path string, log *slog.Logger) *addressBook {
	b := &addressBook{path: path, log: log, entries: make(map[ring.NodeID]wire.Introduction), unverified: make(map[ring.NodeID]string)}
	b.former.begun = time.Now()
	b.former.open = make(map[string]net.Listener)
	raw, err := os.ReadFile(path)
	if err != nil {
		return b
	}
	var entries map[ring.NodeID]wire.Introduction
	if err := json.Unmarshal(raw, &entries); err != nil {
		log.Warn("address book not readable", "err", err)
		return b
	}
	maps.Copy(b.entries, entries)
	return b
}

// put records a node's addresses.
func (b *addressBook) put(i wire.Introduction) {
	i.Epoch = 0
	i.Generation = wire.Generation{}
	b.mu.Lock()
	defer b.mu.Unlock()
	id := ring.NodeID(i.NodeID)
	if b.entries[id] == i {
		return
	}
	b.entries[id] = i
	path := system.RealPath(b.path)
	raw, err := json.MarshalIndent(b.entries, "", "  ")
	if err == nil {
		err = os.WriteFile(path+".tmp", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err != nil {
		b.log.Warn("address book not saved", "err", err)
	}
}

func (b *addressBook) get(id ring.NodeID) (wire.Introduction, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i, ok := b.entries[id]
	return i, ok
}

// resolve tells where a member listens now.
func (c *core) resolve(id ring.NodeID) (string, bool) {
	if i, ok := c.book.get(id); ok {
		return i.Addr, true
	}
	if !c.hasMeta.Load() {
		return "", false
	}
	m, ok := c.meta.State().Member(id)
	return m.Addr, ok
}

// introduction returns this node's identity and addresses.
func (c *core) introduction() wire.Introduction {
	i := introductionOf(&c.self)
	i.ClusterID = c.clusterID
	i.Generation = c.generation
	return i
}

func introductionOf(m *metadata.Member) wire.Introduction {
	return wire.Introduction{NodeID: string(m.ID), Name: m.Name, Addr: m.Addr, GossipAddr: m.GossipAddr, HTTPAddr: m.HTTPAddr, RESPAddr: m.RESPAddr}
}

// onGossipNode is called when gossip finds a node alive or gone.
func (c *core) onGossipNode(i wire.Introduction, alive bool) {
	if alive {
		c.book.put(i)
	}
	c.live.GossipAlive(ring.NodeID(i.NodeID), alive)
}

// sawEpoch fetches metadata in the background if a peer reports a newer epoch.
func (c *core) sawEpoch(from ring.NodeID, epoch uint64) {
	if g := ring.Epoch(epoch).Generation(); g != c.generation.N {
		c.sawGeneration(from, g) // nothing can be fetched across generations
		return
	}
	c.brake.hear(epoch)
	if !c.hasMeta.Load() || epoch <= c.epoch() || c.fetching.Swap(true) {
		return
	}
	started := c.tasks.Go(func() {
		defer c.fetching.Store(false)
		ctx, cancel := context.WithTimeout(c.ctx, c.trips.Wait(2*time.Second, roundtrip.Stream))
		defer cancel()
		if err := c.meta.Fetch(ctx, ring.Epoch(epoch), from); err != nil {
			c.n.log.Debug("newer metadata not fetched", "peer", from, "epoch", epoch, "err", err)
		}
	})
	if !started {
		c.fetching.Store(false)
	}
}

// callEvery is the longest pause between two calls to the address of a missing member.
const callEvery = 2 * time.Second

// discoverMembers looks for other members at their last addresses and through the seeds, and
// repeats that while any is down. It announces this node's address once to every member, even to
// those already reached, which would otherwise dial the old address.
func (c *core) discoverMembers() {
	c.rememberFormer()
	c.tasks.Go(c.checkSelf)
	defer c.book.former.close()
	told := make(map[ring.NodeID]bool)
	warned := ""
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, callEvery) {
		if time.Since(c.book.former.begun) < formerFor { // others may just be starting
			wait = min(wait, time.Second)
		}
		for _, id := range c.live.Unsure() {
			c.view.Probe(c.ctx, id) // it updates c.live
		}
		missing := c.missing(told)
		if len(missing) > 0 {
			c.contactMissing(missing, told)
		} else {
			wait = time.Second
		}
		c.updateFormer(len(missing) > 0)
		c.warnIfIsolated()
		warned = c.watchForeign(warned)
		if !system.Sleep(c.ctx, wait) {
			return
		}
	}
}

// missing returns the members that are down or have not been told this node's address.
func (c *core) missing(told map[ring.NodeID]bool) []ring.NodeID {
	return slices.DeleteFunc(c.others(), func(id ring.NodeID) bool { return c.live.Up(id) && told[id] })
}

// contactMissing introduces this node at the seeds and at all known addresses of the missing
// members. It adds the members that answer to told.
func (c *core) contactMissing(missing []ring.NodeID, told map[ring.NodeID]bool) {
	addrs := c.seedSet()
	st := c.meta.State()
	for _, id := range missing {
		if i, ok := c.book.get(id); ok {
			addrs[i.Addr] = true
		}
		if m, ok := st.Member(id); ok {
			addrs[m.Addr] = true
		}
	}
	var gossip []string
	for i := range c.introduceAll(addrs) {
		c.noteIfForeign(i.Introduction)
		if i.ClusterID != c.clusterID || !c.isCurrent(ring.NodeID(i.NodeID)) || i.NodeID == string(c.self.ID) {
			continue
		}
		c.book.put(i.Introduction)
		told[ring.NodeID(i.NodeID)] = true
		gossip = append(gossip, i.GossipAddr)
		c.sawEpoch(ring.NodeID(i.NodeID), i.Epoch)
	}
	if len(gossip) > 0 {
		if _, err := c.gossip.Join(gossip[:min(len(gossip), gossipJoins)]); err != nil {
			c.n.log.Debug("gossip not joined yet", "err", err)
		}
	}
}

func (c *core) seedSet() map[string]bool {
	addrs := make(map[string]bool)
	for _, seed := range c.n.cfg.Join {
		addrs[seed] = true
	}
	return addrs
}

// gossipJoins is the number of members with which a node exchanges all that gossip knows. The others hear it from them.
const gossipJoins = 8

// introduceAll introduces this node at all addresses at once, since each silent one takes a second. It yields the
// replies as they arrive.
func (c *core) introduceAll(addrs map[string]bool) iter.Seq[introduceReply] {
	return func(yield func(introduceReply) bool) {
		var asking sync.WaitGroup
		defer asking.Wait()
		replies := make(chan *introduceReply, len(addrs)) // nil for a failure
		for addr := range addrs {
			asking.Go(func() {
				if i, err := c.introduce(addr); err == nil {
					replies <- &i
				} else {
					replies <- nil
				}
			})
		}
		for range addrs {
			if i := <-replies; i != nil && !yield(*i) {
				return
			}
		}
	}
}

// identity returns the handshake identity for calls to nodes that may not be members.
func (c *core) identity() dataplane.Identity {
	return dataplane.Identity{NodeID: c.self.ID, Addr: c.self.Addr, Trust: c.trust.Trust, Network: c.n.env.Network}
}

// introduce asks the node at addr who it is.
func (c *core) introduce(addr string) (introduceReply, error) {
	return introduceWithin(c.ctx, time.Second, addr, c.identity(), c.introduction())
}

// introduceTo sends me, which may be empty, to the node at addr and returns that node's
// introduction.
func introduceTo(ctx context.Context, addr string, who dataplane.Identity, me wire.Introduction) (introduceReply, error) {
	return askIntroduction(ctx, addr, who, introduceRequest{Introduction: me})
}

func askIntroduction(ctx context.Context, addr string, who dataplane.Identity, req introduceRequest) (introduceReply, error) {
	var i introduceReply
	body, err := json.Marshal(req)
	if err != nil {
		return i, err
	}
	f, err := dataplane.CallStranger(ctx, addr, who, wire.OpIntroduce, body)
	if err != nil {
		return i, err
	}
	err = json.Unmarshal(f.Body, &i)
	if err == nil {
		err = i.Check()
	}
	if err != nil {
		return introduceReply{}, wire.Errorf(wire.BadRequest, "what answers at %s is no cluster that can be joined: %v", addr, err)
	}
	return i, nil
}

// Times of a node that has been started at another address than before.
const (
	formerAfter = time.Second      // try normal discovery alone for this long
	formerFor   = time.Minute      // stop listening at former addresses after this
	lostAfter   = 20 * time.Second // warn after this if no other member was found
)

// formerListeners listen at a node's previous addresses while members are missing. If all members
// have moved, they would otherwise look for each other only at dead addresses.
type formerListeners struct {
	begun time.Time
	told  bool // the isolation warning has been logged

	mu    sync.Mutex // guards addrs and open
	addrs []string   // previous addresses
	open  map[string]net.Listener
	wg    sync.WaitGroup // one accept loop per open listener
}

// rememberFormer collects the node's previous addresses, then records the current one.
func (c *core) rememberFormer() {
	f := &c.book.former
	f.mu.Lock()
	if was, ok := c.book.get(c.self.ID); ok { // may never have been committed
		f.addrs = append(f.addrs, was.Addr)
	}
	if m, ok := c.meta.State().Member(c.self.ID); ok && !slices.Contains(f.addrs, m.Addr) {
		f.addrs = append(f.addrs, m.Addr)
	}
	f.addrs = slices.DeleteFunc(f.addrs, func(addr string) bool {
		return addr == c.self.Addr || !c.n.cfg.Insecure && c.n.tls == nil && !loopback(addr)
	})
	f.mu.Unlock()
	c.book.put(c.introduction())
}

// updateFormer opens or closes the former listeners as needed.
func (c *core) updateFormer(missing bool) {
	f := &c.book.former
	switch age := time.Since(f.begun); {
	case !missing || age > formerFor:
		f.close()
	case age > formerAfter:
		f.mu.Lock()
		addrs := slices.Clone(f.addrs)
		f.mu.Unlock()
		for _, addr := range addrs {
			c.openFormer(addr)
		}
	}
}

// openFormer listens at addr, if the address is still local and free.
func (c *core) openFormer(addr string) {
	f := &c.book.former
	f.mu.Lock()
	_, is := f.open[addr]
	f.mu.Unlock()
	if is {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	ln, err := c.n.env.Network.Listen(ctx, addr)
	if err != nil {
		return
	}
	ln = c.n.tls.listener(ln, dataplane.PlainRefusal())
	c.n.log.Info("other members are missing: listening where this node was before, too", "addr", addr)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[addr] = ln
	f.wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			c.server.ServeConn(conn)
		}
	})
}

// vacate releases addr for a member that needs to listen there.
func (f *formerListeners) vacate(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ln, ok := f.open[addr]; ok {
		_ = ln.Close()
		delete(f.open, addr)
		f.addrs = slices.DeleteFunc(f.addrs, func(a string) bool { return a == addr })
	}
}

// close closes all former listeners. It is idempotent.
func (f *formerListeners) close() {
	f.mu.Lock()
	for addr, ln := range f.open {
		_ = ln.Close()
		delete(f.open, addr)
	}
	f.mu.Unlock()
	f.wg.Wait()
}

// warnIfIsolated logs once that the node still lacks contact with other members.
func (c *core) warnIfIsolated() {
	if why := c.missingContact(); why != "" && time.Since(c.book.former.begun) > lostAfter && !c.book.former.told {
		c.book.former.told = true
		c.n.log.Warn(why)
	}
}
