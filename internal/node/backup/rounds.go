package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// roundsVersion is the version of Capability that brought rounds.
const roundsVersion = 2

// keepAliveEvery is the longest silence of a stream whose records are still being read.
const keepAliveEvery = 5 * time.Second

// checkRounds says why the cluster has no rounds, if it has none.
func checkRounds(c *view.Cluster, st *metadata.State) error {
	switch role := st.Ring.Policy.Role; {
	case c.Capability(Capability) < roundsVersion || c.Capability(metadata.DeferredCapability) == 1:
		return wire.Errorf(wire.NotSupported, "some member is of a version that cannot wait for transactions and messages: "+
			"ringcore cluster capabilities shows which; upgrade it, or restart it without --hold")
	case role == ring.Standby || role == ring.Restoring:
		return wire.Errorf(wire.Refused, "this cluster is a standby, or is being restored: use its primary, or promote it")
	}
	return nil
}

// RoundsHead describes the cluster as a round would.
func (src *Source) RoundsHead() (rounds.Head, error) {
	c, err := Serving(src.node)
	if err != nil {
		return rounds.Head{}, err
	}
	st := c.Known()
	h := roundsHead(st)
	h.Partial = c.Partial()
	if !h.Standby {
		err = checkRounds(c, st)
	}
	return *h, err
}

func roundsHead(st *metadata.State) *rounds.Head {
	policy := &st.Ring.Policy
	h := &rounds.Head{
		ClusterID: st.ClusterID, Partitions: st.Ring.Q(), Replicas: st.Ring.N, Services: []rounds.Service{},
		Buckets: map[string]wire.BucketProps{}, Exact: policy.Default.Exact, Capabilities: map[string]int{},
		Demoted: policy.Role == ring.Demoting, Standby: policy.Role == ring.Standby || policy.Role == ring.Restoring,
	}
	maps.Copy(h.Buckets, st.Buckets)
	maps.Copy(h.Capabilities, st.Used)
	delete(h.Capabilities, lack.WatermarksCapability) // it changes no record
	pauses := st.Paused()
	for _, svc := range st.Services() {
		s := rounds.Service{Name: svc.Name, Replicas: cmp.Or(svc.Replicas, st.Ring.N), Generation: uint64(st.Removed[svc.Name]) + 1}
		s.Unused = unused(st, svc)
		if !s.Unused {
			_, s.Paused = pauses[svc.Name]
			s.UnknownFields = origin.UnknownFields(st, svc.Name)
		}
		h.Services = append(h.Services, s)
	}
	return h
}

// roundStream is a stream that is being written for a cluster.
type roundStream struct {
	*rounds.Writer
	c     *view.Cluster
	st    *metadata.State // when it began
	head  *rounds.Head
	alive time.Time
}

// beginStream writes the head of a stream, from a State of at least that epoch.
func (src *Source) beginStream(ctx context.Context, epoch ring.Epoch, to io.Writer) (*roundStream, error) {
	c, err := Serving(src.node)
	if err != nil {
		return nil, err
	}
	if c.Meta.State().Epoch < epoch {
		ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(2*time.Second, roundtrip.Call))
		defer cancel()
		if err := c.Meta.Fetch(ctx, epoch, ""); err != nil {
			return nil, wire.Errorf(wire.Behind, "the last round is of epoch %d, which this node cannot fetch: %v", epoch, err)
		}
	}
	s := &roundStream{c: c, st: c.Known(), alive: time.Now()}
	if err := checkRounds(c, s.st); err != nil {
		return nil, err
	}
	s.head = roundsHead(s.st)
	s.Writer, err = rounds.NewWriter(to, s.head)
	return s, err
}

// emit writes a record, unless it is one that no other cluster could use.
func (s *roundStream) emit(service string, p ring.Partition, it *wire.Item) error {
	if service == codec.Service && (codec.IsLockRecord(it.Key) || codec.FeedBucket(it.Key) != "") {
		return nil
	}
	if svc, _ := s.head.Service(service); svc.Unused { // readers rely on the head
		return wire.Errorf(wire.Unavailable, "service %s has just begun to take writes: try again", service)
	}
	return s.Item(service, int(p), it)
}

// readSince passes on the records of a partition from a time of stamps on, and keeps the stream alive meanwhile.
func (s *roundStream) readSince(ctx context.Context, service string, p ring.Partition, since uint64, emit func(*wire.Item) error) error {
	keepAlive := func() error {
		if time.Since(s.alive) < keepAliveEvery {
			return nil
		}
		s.alive = time.Now()
		return s.KeepAlive()
	}
	err := s.c.Router.FoldAll(ctx, service, p, host.FoldSince(since), func(it *wire.Item) error { return cmp.Or(emit(it), keepAlive()) })
	if err != nil {
		return err
	}
	return cmp.Or(s.checkSize(s.head.Partitions), keepAlive())
}

// checkSize fails unless the ring has that many partitions.
func (s *roundStream) checkSize(partitions int) error {
	if q := s.c.Meta.Ring().Q(); q != partitions {
		return wire.Errorf(wire.Conflict, "the ring has been resized from %d to %d partitions: begin again", partitions, q)
	}
	return nil
}

// Base writes all records of a partition, in a ring whose size is of.
func (src *Source) Base(ctx context.Context, service string, partition, of int, to io.Writer) error {
	s, err := src.beginStream(ctx, 0, to)
	if err != nil {
		return err
	}
	if err := s.checkSize(of); err != nil {
		return err
	}
	if partition < 0 || partition >= of {
		return wire.Errorf(wire.NotFound, "there is no partition %d", partition)
	}
	r := rounds.Round{Begun: time.Now().UTC()}
	p := ring.Partition(partition)
	empty, err := s.confirmUnused(ctx, service, p)
	if err == nil && !empty {
		err = s.readSince(ctx, service, p, 0, func(it *wire.Item) error { return s.emit(service, p, it) })
	}
	if err != nil {
		return err
	}
	r.Fixed = time.Now().UTC()
	return s.End(&r)
}

// confirmUnused is unusedPartition by a State that is not stale.
func (s *roundStream) confirmUnused(ctx context.Context, service string, p ring.Partition) (bool, error) {
	if svc, _ := s.st.Service(service); !unusedPartition(s.st, svc, p) {
		return false, nil
	}
	err := s.c.Confirm(ctx)
	st := s.c.Known()
	svc, _ := st.Service(service)
	return unusedPartition(st, svc, p), err
}

// Round writes the round that req asks for.
func (src *Source) Round(ctx context.Context, req *rounds.Request, to io.Writer) error {
	if err := src.checkAsked(req); err != nil {
		return err
	}
	s, err := src.beginStream(ctx, ring.Epoch(req.After.Epoch), to)
	if err != nil {
		return err
	}
	next := req.After
	if req.Begin {
		next = rounds.Cursor{Archive: next.Archive}
	}
	next.Series = cmp.Or(next.Series, rand.Text())
	if next.Time.IsZero() { // a backup or an archive begins
		s.c.Alarms.BeforeCopy(ctx)
	}
	ask := &host.RoundRequest{
		Follower: host.RoundFollower{ID: next.Series, Archive: next.Archive, After: next.Token, Seq: next.Seq, Stored: next.Time},
		Cut:      req.Cut, Emit: s.emit,
	}
	ask.Lacks = next.LeftOut
	// The last round of a demoted cluster promises that nothing is lacking.
	ask.Scope = lack.Scope{Partial: req.Partial && s.c.Partial() && !s.head.Demoted, Absent: absences(s.st, next.LeftOut)}
	ask.Every = time.Duration(min(max(req.Every, 0), metadata.ArchivePatience.Seconds()) * float64(time.Second))
	run := s.backupRound
	if next.Archive != "" {
		run = s.archiveRound
	}
	done, err := run(ctx, req, ask, &next)
	if err == nil && len(done.LeftOut) > 0 {
		err = src.checkAsked(req) // a member may have started with the service meanwhile
	}
	if err != nil {
		return err
	}
	if s.Records() > 0 {
		next.Seq++
	}
	next.LeftOut = done.LeftOut
	next.Token = done.Token
	next.Time = done.Begun.UTC()
	next.Epoch = uint64(s.c.Meta.Ring().Epoch)
	r := rounds.Round{Cursor: next, Begun: next.Time, Fixed: done.Fixed.UTC(), Stamped: done.Stamped.UTC()}
	r.RoundTripMS = s.c.Trips.Farthest().Milliseconds()
	for _, p := range done.Lost {
		r.Lost = append(r.Lost, rounds.Part(p))
	}
	return s.End(&r)
}

// checkAsked sends an archiver to a better coordinator, if there is one.
func (src *Source) checkAsked(req *rounds.Request) error {
	c, err := Serving(src.node)
	if err != nil || !req.Partial || req.Here {
		return err
	}
	return checkCoordinator(c)
}

// backupRound runs a round over the services whose records can be torn.
func (s *roundStream) backupRound(ctx context.Context, req *rounds.Request, ask *host.RoundRequest, next *rounds.Cursor) (done host.RoundResult, err error) {
	for _, svc := range s.head.Services {
		if !slices.Contains(req.Services, svc.Name) {
			continue
		}
		if _, runs := s.c.Vnodes.Service(wire.ServiceID(svc.Name)); !runs {
			return done, wire.Errorf(wire.Unavailable, "service %s is not running on the node that is asked", svc.Name)
		}
		if s.c.Vnodes.CanSpan(svc.Name) {
			ask.Services = append(ask.Services, svc.Name)
		}
	}
	next.Modes = cmp.Or(next.Modes, modesOf(s.st.Ring))
	err = s.checkSize(req.Partitions)
	if err == nil {
		done, err = s.c.Vnodes.Round(ctx, ask)
	}
	if modesOf(s.c.Meta.Ring()) != next.Modes {
		err = wire.Errorf(wire.Conflict, "the mode of a bucket or the number of replicas has changed during the backup: begin again")
	}
	return done, cmp.Or(s.checkSize(req.Partitions), err)
}

// modesOf returns a hash of which buckets are exact, and which services have one replica.
func modesOf(r *ring.Ring) uint64 {
	text := fmt.Sprint(r.Policy.Default.Exact, r.N == 1)
	for _, name := range slices.Sorted(maps.Keys(r.Policy.Services)) {
		if n := r.Policy.Services[name].N; n > 0 && (n == 1) != (r.N == 1) {
			text += " " + name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Policy.Buckets)) {
		if r.Exact(name) != r.Policy.Default.Exact {
			text += strconv.Quote(name)
		}
	}
	return xxhash.Sum64String(text)
}

// EndRounds makes the cluster forget the backup or archive whose round last was.
func (src *Source) EndRounds(ctx context.Context, last rounds.Cursor) error {
	c, err := Serving(src.node)
	if err == nil && last.Archive != "" {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		a := c.Archived()
		if id, _ := a.Lapsed(); id == last.Archive {
			last.Archive = a.ID
		}
		err = c.Meta.Propose(ctx, metadata.EndArchive(last.Archive))
	}
	if err == nil && c.Capability(Capability) >= roundsVersion {
		c.Vnodes.EndRounds(ctx, last.Series)
	}
	return err
}
