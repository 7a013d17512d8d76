package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	raftDir           = "raft"
	snapshotThreshold = 1024 // log entries; a State is small, replaying is not free
	trailingLogs      = 1024
	poolSize          = 3
	appendsInFlight   = 16 // to one follower; with fewer, an entry waits behind empty appends on a long link
)

// raftHome is the state that survives a restart of raft within this process.
type raftHome struct {
	cfg   *Config
	waits waits
	log   *slog.Logger
	ctx   context.Context // outlives the runs

	folder raftfiles.Config
	files  atomic.Pointer[raftfiles.Folder] // nil while the log is lost
	loss   error                            // why it was lost at the start; nil if it was not
	called atomic.Bool                      // another node's raft has dialled this one while the log was lost

	acceptor *acceptor
	contacts *contacts
	tally    *tally
}

// raftNode is one run of raft. Server ids and addresses are both node ids. A node that
// raft's configuration does not know stays idle.
type raftNode struct {
	*raft.Raft
	home  *raftHome
	wire  *raftWire
	disk  *runDisk
	fsm   *fsm
	stop  context.CancelFunc // cancels waits for disk space or for a follower
	ended chan struct{}      // closed when raft has stopped

	closing  atomic.Bool
	closeErr error // set before ended is closed

	transferring atomic.Int64 // since when proposals are refused because leadership is handed over, in Unix nanoseconds
}

// raftFolder is where raft of a generation keeps its log. The folder of one generation
// is never used for another: what the lost majority had committed there counts no more.
func raftFolder(dir string, generation uint64) string {
	if generation == 0 {
		return filepath.Join(dir, raftDir)
	}
	return filepath.Join(dir, fmt.Sprintf("%s-%d", raftDir, generation))
}

// raftFiles describes the folder of st's generation. joins says that st has just come from another node.
func (c *Config) raftFiles(st *State, joins bool) raftfiles.Config {
	self, _ := st.Member(c.Self.ID)
	return raftfiles.Config{
		Dir: raftFolder(c.Dir, st.Generation().N), Node: string(c.Self.ID), Marks: c.Marks,
		New:         st.founded(c.Self.ID) || joins && !self.Voter,
		Judge:       func(h *raftfiles.History) error { return judgeLog(h, st, c.Self.ID) },
		BeforeWrite: c.BeforeWrite,
	}
}

// openRaft opens the folder of st's generation. If st founds that generation this node
// becomes the only voter of a new raft, unless one is there already.
func openRaft(ctx context.Context, cfg *Config, w waits, st *State, joins bool, log *slog.Logger) (*raftHome, error) {
	h := &raftHome{folder: cfg.raftFiles(st, joins), cfg: cfg, waits: w, log: log, ctx: ctx, contacts: newContacts(), tally: new(tally)}
	files, err := raftfiles.Open(h.folder)
	switch {
	case errors.Is(err, raftfiles.ErrLost):
		h.loss = err
	case err != nil:
		return nil, err
	case st.founded(cfg.Self.ID):
		if err := h.bootstrap(files); err != nil {
			return nil, errors.Join(err, files.Close())
		}
	}
	h.files.Store(files)
	h.acceptor = newAcceptor(cfg.Listener)
	return h, nil
}

// stores returns where a run keeps its log and its snapshots. While the log is lost, those stay empty.
func (h *raftHome) stores() (raftDisk, raft.SnapshotStore) {
	files := h.files.Load()
	switch {
	case files == nil:
		return raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	case h.cfg.disk != nil:
		return h.cfg.disk(files), files
	}
	return files, files
}

// run starts raft from what is on the disk.
func (h *raftHome) run(f *fsm) (_ *raftNode, err error) {
	disk, snapshots := h.stores()
	ctx, stop := context.WithCancel(context.Background())
	hlog := newHCLogger(h.log)
	n := &raftNode{home: h, disk: newRunDisk(ctx, h.ctx, disk, h.waits.hung, h.log), fsm: f, stop: stop, ended: make(chan struct{})}
	if hook := h.cfg.BeforeWrite; hook != nil {
		n.disk.before = func() error { return hook(filepath.Join(h.folder.Dir, raftfiles.LogFile)) }
	}
	n.wire = &raftWire{ctx: ctx, contacts: h.contacts, tick: h.waits.tick, log: h.log}
	n.wire.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: h.streamLayer(), MaxPool: poolSize, Timeout: h.waits.rpc, Logger: hlog, MsgpackUseNewTimeFormat: true,
		MaxRPCsInFlight: appendsInFlight,
	})
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	logs := &countedLogs{n.disk, h.tally}
	if n.Raft, err = raft.NewRaft(h.raftConfig(), f, logs, n.disk, snapshots, n.wire); err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	n.wire.raft.Store(n.Raft)
	n.RegisterObserver(raft.NewObserver(nil, false, h.tally.observe))
	if err := n.electNow(h.cfg.Self.ID); err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	return n, nil
}

// streamLayer returns the connections of a new run. While the log is lost, it takes none.
func (h *raftHome) streamLayer() *streamLayer {
	admits := func() bool { return true }
	if h.files.Load() == nil {
		admits = func() bool {
			h.called.Store(true)
			return false
		}
	}
	return newStreamLayer(h.cfg, h.acceptor, admits)
}

// electNow starts an election at once on the only server, instead of after a heartbeat timeout. Raft
// resets its timer when the configuration is reloaded with a shorter timeout.
func (n *raftNode) electNow(self ring.NodeID) error {
	voters, listeners, err := n.servers()
	if err != nil || len(listeners) > 0 || len(voters) != 1 || voters[0] != self {
		return err
	}
	conf := n.ReloadableConfig()
	conf.HeartbeatTimeout -= time.Millisecond
	return n.ReloadConfig(conf)
}

func (h *raftHome) raftConfig() *raft.Config {
	w := h.waits
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(h.cfg.Self.ID)
	c.Logger = newHCLogger(h.log)
	c.HeartbeatTimeout = w.heartbeat
	c.ElectionTimeout = w.heartbeat
	c.LeaderLeaseTimeout = w.lease
	c.CommitTimeout = w.commit
	c.SnapshotInterval = w.snapshot
	c.SnapshotThreshold = snapshotThreshold
	c.TrailingLogs = trailingLogs
	c.ShutdownOnRemove = false // govern removes servers, and they go on learning the State by watching
	c.NoLegacyTelemetry = true
	if n := h.cfg.SnapshotAfter; n > 0 {
		c.SnapshotInterval = 2 * w.heartbeat
		c.SnapshotThreshold = n
		c.TrailingLogs = n
	}
	return c
}

// bootstrap writes a configuration with one voter, unless raft has begun before.
func (h *raftHome) bootstrap(files *raftfiles.Folder) error {
	begun, err := raft.HasExistingState(files, files, files)
	if err != nil {
		return fmt.Errorf("read raft log: %w", err)
	}
	if begun {
		return nil
	}
	self := raft.ServerID(h.cfg.Self.ID)
	only := raft.Server{ID: self, Address: raft.ServerAddress(self)}
	err = raft.BootstrapCluster(h.raftConfig(), files, files, files, nil, raft.Configuration{Servers: []raft.Server{only}})
	if err != nil {
		return fmt.Errorf("bootstrap raft: %w", err)
	}
	return nil
}

// close ends the run and waits for its goroutines, and for what it still writes. Connections
// go first: raft would wait for answers on them.
func (n *raftNode) close() error {
	if !n.closing.Swap(true) {
		n.stop()
		n.closeErr = n.wire.Close()
		if n.Raft != nil {
			n.closeErr = errors.Join(n.closeErr, n.Shutdown().Error())
		}
		n.disk.wait()
		close(n.ended)
	}
	<-n.ended
	return n.closeErr
}

// close releases what the runs share. No run may be active.
func (h *raftHome) close() error {
	err := h.acceptor.close()
	if files := h.files.Load(); files != nil {
		err = errors.Join(err, files.Close())
	}
	return err
}

// leads reports whether this node believes to be the leader; it may learn up to a
// lease later that it is not.
func (n *raftNode) leads() bool { return n.State() == raft.Leader }

// leader is who leads, as far as raft here knows.
func (n *raftNode) leader() (ring.NodeID, bool) {
	_, id := n.LeaderWithID()
	return ring.NodeID(id), id != ""
}

// await waits for f until ctx ends or raft has stopped. f's results may be read unless the error
// is errUnanswered.
func (n *raftNode) await(ctx context.Context, f raft.Future) error {
	// Raft never completes a future that waits for the FSM when it stops, unless this field is set. No method sets it.
	if v := reflect.Indirect(reflect.ValueOf(f)); v.CanSet() {
		if shutdown := v.FieldByName("ShutdownCh"); shutdown.CanSet() {
			shutdown.Set(reflect.ValueOf(n.ended))
		}
	}
	answer := make(chan error, 1)
	go func() { answer <- f.Error() }()
	select {
	case err := <-answer:
		return err
	case <-n.ended:
	case <-ctx.Done():
	}
	select {
	case err := <-answer:
		return err
	default:
		return errUnanswered
	}
}

var errUnanswered = errors.New("no answer in time")

// propose hands c to raft, whose leader must be this node, and waits until it is applied here,
// at most for the RPC timeout. Errors are *wire.Error; NotLeader and Unavailable may be tried
// again.
func (n *raftNode) propose(ctx context.Context, c Command) (ring.Epoch, error) {
	b, err := json.Marshal(c.stamped())
	if err != nil {
		return 0, wire.Errorf(wire.BadRequest, "encode command: %v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, n.home.waits.rpc)
	defer cancel()
	began := time.Now()
	deadline, _ := ctx.Deadline()
	f := n.Apply(b, max(time.Until(deadline), time.Millisecond)) // the timeout for enqueueing; zero would mean none
	if err := n.await(ctx, f); err != nil {
		return 0, n.refusal(err)
	}
	n.transferring.Store(0)
	n.home.tally.proposals.note(time.Since(began))
	a, ok := f.Response().(applied)
	if !ok {
		return 0, wire.Errorf(wire.Internal, "raft answered with %T", f.Response())
	}
	return a.epoch, a.err
}

// refusal says what an error of raft means to a proposer.
func (n *raftNode) refusal(err error) error {
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		n.watchTransfer()
		return n.notLeader()
	case errors.Is(err, raft.ErrNotLeader):
		return n.notLeader()
	}
	return wire.Errorf(wire.Unavailable, "raft: %v", err)
}

// watchTransfer ends a run whose leadership transfer is stuck. Raft may lose sight of a transfer
// to a node that does not answer, and then refuses all proposals whenever it leads
// (hashicorp/raft#696).
func (n *raftNode) watchTransfer() {
	now := time.Now().UnixNano()
	first := n.transferring.CompareAndSwap(0, now)
	if !first && time.Duration(now-n.transferring.Load()) > 2*(n.home.waits.rpc+n.home.waits.heartbeat) {
		_ = n.disk.fail(errLostTransfer)
	}
}

var (
	errLostTransfer = errors.New("leadership transfer timed out")
	errNoAppends    = errors.New("the node has taken no log entries since the last leadership transfer to it")
)

// notLeader is the error whose message is the leader's id, empty if it is unknown.
func (n *raftNode) notLeader() error {
	id, _ := n.leader()
	return wire.Errorf(wire.NotLeader, "%s", id)
}

// reaches reports whether a follower has answered lately.
func (n *raftNode) reaches(id ring.NodeID) bool {
	return n.home.contacts.answered(raft.ServerID(id)) < n.home.waits.heartbeat
}

// handOver hands leadership to another voter. Raft first catches it up, and takes no proposals meanwhile.
//
// A second transfer to a follower whose replication is stuck would block raft for good (hashicorp/raft#696).
func (n *raftNode) handOver(ctx context.Context, to ring.NodeID) error {
	offered := n.home.contacts.offer(raft.ServerID(to))
	if !offered {
		return errNoAppends
	}
	n.wire.handing.Add(1)
	defer n.wire.handing.Add(-1)
	return n.await(ctx, n.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to)))
}

// servers returns the voters and non-voters of raft's configuration.
func (n *raftNode) servers() (voters, listeners []ring.NodeID, err error) {
	f := n.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, nil, fmt.Errorf("read raft configuration: %w", err)
	}
	for _, srv := range f.Configuration().Servers {
		if srv.Suffrage == raft.Voter {
			voters = append(voters, ring.NodeID(srv.ID))
		} else {
			listeners = append(listeners, ring.NodeID(srv.ID))
		}
	}
	return voters, listeners, nil
}

// contact returns how long ago a majority of the voters, this leader included, last confirmed
// its leadership.
func (n *raftNode) contact() time.Duration {
	voters, _, err := n.servers()
	if err != nil || len(voters) == 0 {
		return math.MaxInt64
	}
	ages := make([]time.Duration, len(voters))
	for i, id := range voters {
		if id != n.home.cfg.Self.ID {
			ages[i] = n.home.contacts.answered(raft.ServerID(id))
		}
	}
	slices.Sort(ages)
	return ages[len(ages)/2]
}
