package metadata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Store is a node's copy of the metadata. It forwards proposals to the leader and is safe for concurrent
// use.
type Store struct {
	cfg   Config
	waits waits
	self  ring.NodeID
	log   *slog.Logger
	home  *raftHome
	run   atomic.Pointer[raftNode] // the current run of raft; see Store.raft
	wake  chan struct{}            // one slot: there is a newer State to persist
	failpoints

	saving    system.LongLock // held to write state.json
	saved     ring.Epoch      // of that file
	stateFile datadir.Held    // as it was written

	changing  system.LongLock // held by applyChanges
	governing system.LongLock // held to change raft's configuration, and to note that in the State

	fork atomic.Pointer[forkRecord] // nil unless the metadata has forked; written under mu, and never reset

	voting   system.LongLock           // held to cast a vote
	vote     atomic.Pointer[vote]      // as in vote.json; written under voting and mu
	voteFile datadir.Held              // as it was written; guarded by voting
	resumed  atomic.Pointer[ring.Ring] // Resumed() of the newest ring whose ballot is abandoned; written under mu

	current   atomic.Pointer[State] // newest seen; written under mu
	cache     atomic.Pointer[encodedState]
	inventory atomic.Pointer[Inventory] // see Declare; nil before
	slowness  atomic.Pointer[Slowness]  // see AnnounceSlowness; nil before
	draining  atomic.Bool               // what this node says of itself; see Drain
	whole     atomic.Bool               // the last delta did not fit: the next request asks for a whole State
	leading   atomic.Bool               // this node leads, and has applied what others committed; set by lead

	mu            sync.Mutex                  // held only to read or change the fields below
	changed       chan struct{}               // closed when current changes, then replaced
	heard         time.Time                   // the last leader contact, as reported by a watch
	watchedLeader ring.NodeID                 // the leader, as reported by a watch
	othersEpoch   ring.Epoch                  // the highest that another member has named in a call
	history       []digested                  // published lately, oldest first; at most historyKept
	deltas        map[ring.Epoch]encodedDelta // to the newest of them

	fetching   chan struct{} // semaphore of one: its holder fetches for all callers
	announcing chan struct{} // semaphore of one; see proposeProfile

	failed   chan struct{} // closed when err is set
	failOnce sync.Once
	err      error // why the Store cannot go on

	ctx    context.Context // of the goroutines; ended by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // persist, follow, announce, lead, govern, keepRaft, endBallots
}

// Open starts the node's Store. first is the State of Birth, which makes a cluster
// of one; or one received through a join, which is written down before Open
// returns; or nil, to go on from what lies in cfg.Dir. If both are there, the
// newer one counts. A corrupt state.json is ErrCorruptState.
func Open(cfg Config, first *State) (*Store, error) {
	cfg = cfg.withDefaults()
	cfg.Self = claiming(cfg.Self)
	st, loaded, err := openState(&cfg, first)
	if err != nil {
		return nil, err
	}
	s := &Store{
		cfg: cfg, waits: cfg.Timing.waits(), self: cfg.Self.ID, log: cfg.Logger.With("component", "metadata"),
		saved: loaded, wake: make(chan struct{}, 1), changed: make(chan struct{}), fetching: make(chan struct{}, 1), failed: make(chan struct{}),
	}
	s.announcing = make(chan struct{}, 1)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.stateFile = datadir.Hold(filepath.Join(cfg.Dir, stateFile))
	if err := s.openVote(st); err != nil {
		s.cancel()
		return nil, err
	}
	s.setCurrent(st)
	s.remember(st)
	s.fork.Store(loadFork(cfg.Dir, st))
	s.failpoints = failpoints{cfg.Failpoint}
	if s.home, err = openRaft(s.ctx, &s.cfg, s.waits, st, first != nil, s.log); err != nil {
		s.cancel()
		return nil, err
	}
	if err := s.beginRaft(); err != nil {
		s.cancel()
		return nil, errors.Join(err, s.home.close())
	}
	for _, run := range []func(){s.persist, s.follow, s.announce, s.lead, s.govern, s.keepRaft, s.endBallots} {
		s.wg.Go(run)
	}
	return s, nil
}

// openState finds the State to begin with, and makes it durable if it is not yet.
func openState(cfg *Config, first *State) (st *State, loaded ring.Epoch, err error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, 0, fmt.Errorf("open metadata: %w", err)
	}
	st, err = Load(cfg.Dir)
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("open metadata: %w", err)
	case st == nil && first == nil:
		return nil, 0, fmt.Errorf("open metadata: no %s in %s, and nothing to begin with", stateFile, cfg.Dir)
	case st != nil && first != nil && st.ClusterID != first.ClusterID:
		return nil, 0, fmt.Errorf("open metadata: %s belongs to cluster %s, not %s", cfg.Dir, st.ClusterID, first.ClusterID)
	}
	if st == nil || first != nil && first.Epoch > st.Epoch {
		st = first
		if err := saveState(cfg.Dir, encodingsOf(st)); err != nil {
			return nil, 0, fmt.Errorf("open metadata: %w", err)
		}
	}
	if cfg.ClusterID != "" && st.ClusterID != cfg.ClusterID {
		return nil, 0, fmt.Errorf("open metadata: %s belongs to cluster %s, not %s", cfg.Dir, st.ClusterID, cfg.ClusterID)
	}
	if why := st.lacks(&cfg.Self); why != "" {
		return nil, 0, fmt.Errorf("open metadata: %w: %s", ErrNewer, why)
	}
	return st, st.Epoch, nil
}

// State is the newest State seen. Callers must not change what it points to.
func (s *Store) State() *State { return s.current.Load() }

// Ring is the ring in force at this node: State().Ring, without a ballot that the node has abandoned.
func (s *Store) Ring() *ring.Ring {
	r := s.current.Load().Ring
	if resumed := s.resumed.Load(); resumed != nil && resumed.Epoch == r.Epoch {
		return resumed
	}
	return r
}

// Changed is closed when State or Ring changes next. Get it before reading them, so that
// no change is missed.
func (s *Store) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// WaitEpoch waits until State has at least that epoch, or ctx or the Store ends.
func (s *Store) WaitEpoch(ctx context.Context, epoch ring.Epoch) error {
	st, err := s.Await(ctx, func(st *State) bool { return st.Epoch >= epoch })
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("wait for epoch %d, have %d: %w", epoch, st.Epoch, err)
	}
	return err
}

// Await returns the first State seen of which done is true. If ctx or the Store ends first, it returns the last one
// and an error.
func (s *Store) Await(ctx context.Context, done func(*State) bool) (*State, error) {
	for {
		changed := s.Changed()
		st := s.State()
		if done(st) {
			return st, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return st, context.Cause(ctx)
		case <-s.ctx.Done():
			return st, errClosed()
		}
	}
}

// While returns a context that also ends when holds is false of the State. cancel must follow.
func (s *Store) While(ctx context.Context, holds func(*State) bool) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() {
		defer end()
		_, _ = s.Await(ctx, func(st *State) bool { return !holds(st) }) // it ends either way
	})
	return ctx, func() {
		end()
		watch.Wait()
	}
}

// publish makes st the current State if it is newer. After a fork the State stays as it is.
func (s *Store) publish(st *State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	have := s.history[len(s.history)-1]
	if st.ClusterID != have.ClusterID || st.Generation() != have.Generation() || s.Fork() != "" {
		return
	}
	if st.Epoch == have.Epoch && have.Current(s.self) && st.digest() != have.cachedDigest() {
		s.setFork(fmt.Sprintf("%s was given two different versions of epoch %d", s.cfg.Self.Name, st.Epoch))
	}
	if st.Epoch <= have.Epoch {
		return
	}
	if s.cfg.Publishing != nil {
		s.cfg.Publishing(st)
	}
	s.remember(st)
	s.setCurrent(st)
	system.Wake(s.wake)
}

// setCurrent puts st in force. s.mu is held.
func (s *Store) setCurrent(st *State) {
	if s.Abandoned(st) {
		s.resumed.Store(st.Ring.Resumed())
	}
	s.current.Store(st)
	close(s.changed)
	s.changed = make(chan struct{})
}

// Learn takes a newer State from another node. An older one is ignored; one of
// another cluster or generation is WrongCluster: a Store lives in one generation.
func (s *Store) Learn(encoded []byte) error {
	st, err := Decode(encoded)
	if errors.Is(err, ErrNewer) {
		s.fail(fmt.Errorf("the cluster's metadata: %w", err))
	}
	if err != nil {
		return wire.Errorf(wire.BadRequest, "learn: %v", err)
	}
	if own := s.State().ClusterID; st.ClusterID != own {
		return wire.Errorf(wire.WrongCluster, "state of cluster %s, this node is in %s", st.ClusterID, own)
	}
	if own := s.State().Generation(); st.Generation() != own {
		return wire.Errorf(wire.WrongCluster, "state of generation %v, this node is in %v", st.Generation(), own)
	}
	if st.redacted() { // this node has left, and finishes its callers' requests with the rights that it knows
		if st.Current(s.self) {
			return wire.Errorf(wire.BadRequest, "learn: the state is one for a former member")
		}
		st.Users = s.State().Users
		st.Keys = s.State().Keys
	}
	s.publish(st)
	return nil
}

// Failed is closed when the Store cannot go on: the cluster has gone on to what this
// version of the software does not understand. Err says more.
func (s *Store) Failed() <-chan struct{} { return s.failed }

// Err is why the Store failed, once Failed is closed.
func (s *Store) Err() error { return s.err }

func (s *Store) fail(err error) {
	s.failOnce.Do(func() {
		s.err = err
		close(s.failed)
	})
}

// encodedState is a State with its two encodings. They are lazy, because each costs as much as
// the rest of applying a change.
type encodedState struct {
	state          *State
	member, public func() ([]byte, error)
}

func encodingsOf(st *State) *encodedState {
	return &encodedState{st, sync.OnceValues(st.Encode), sync.OnceValues(st.encodePublic)}
}

// encodings returns the cached encodings of the newest State.
func (s *Store) encodings() *encodedState {
	st := s.State()
	e := s.cache.Load()
	if e == nil || e.state != st {
		e = encodingsOf(st)
		s.cache.Store(e)
	}
	return e
}

// closeLimit is how long Close waits for a disk that hangs.
const closeLimit = 10 * time.Second

// ErrHungDisk reports that the Store could not be closed in time, because a write to its disk
// has not ended. Nothing that was acknowledged is lost; the directory can be opened again when it has.
var ErrHungDisk = errors.New("the disk with the cluster's metadata hangs")

// Close ends the Store: raft stops, the newest State is on disk, all goroutines
// have ended. A leader that can should Yield first, so that the others need not
// notice its silence.
func (s *Store) Close() error {
	s.cancel()
	done := make(chan error, 1)
	go func() {
		s.wg.Wait()
		done <- errors.Join(s.raft().close(), s.home.close())
	}()
	limit := time.NewTimer(closeLimit)
	defer limit.Stop()
	select {
	case err := <-done:
		return err
	case <-limit.C:
		return fmt.Errorf("close metadata: %w: a write has not ended after %v", ErrHungDisk, closeLimit)
	}
}

// Yield hands raft's leadership to another voter, if this node has it; to one that is
// not about to stop itself, if there is one.
func (s *Store) Yield() error {
	r := s.raft()
	if !r.leads() {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.waits.rpc)
	defer cancel()
	voters, _, err := r.servers()
	if err != nil {
		return err
	}
	if successor := s.successor(); successor != "" {
		voters = append([]ring.NodeID{successor}, voters...)
	}
	for _, to := range voters {
		if to == s.self || !r.reaches(to) {
			continue
		}
		if err := r.handOver(ctx, to); err != nil && !errors.Is(err, raft.ErrNotLeader) {
			return fmt.Errorf("hand leadership over to node %s: %w", to, err)
		}
		return nil
	}
	return errors.New("hand leadership over: no other voter answers")
}

// sleep waits for d, or until ctx or the Store ends.
func (s *Store) sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
}

func errClosed() error { return wire.Errorf(wire.ShuttingDown, "the metadata store is closed") }
