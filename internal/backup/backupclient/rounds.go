package backupclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

func postJSON(path string, v any) (Request, error) {
	body, err := json.Marshal(v)
	return Request{Method: http.MethodPost, Path: path, Header: http.Header{"Content-Type": {"application/json"}}, Body: body}, err
}

// RoundsHead describes the cluster.
func (c *Client) RoundsHead(ctx context.Context) (h rounds.Head, err error) {
	err = c.Send(ctx, Request{Method: http.MethodGet, Path: "/v1/rounds"}, func(body io.Reader) error { return json.NewDecoder(body).Decode(&h) })
	return h, err
}

// EndRounds tells the cluster that no round follows last. It then keeps neither changes nor tombstones for that
// archive, and reports no lag. Of an archive's cursor the field Archive is enough.
func (c *Client) EndRounds(ctx context.Context, last rounds.Cursor) error {
	r, err := postJSON("/v1/rounds/end", last)
	if err != nil {
		return err
	}
	return c.Send(ctx, r, nil)
}

// copyStream sends r, and copies the stream that answers it to w.
func (c *Client) copyStream(ctx context.Context, r Request, w io.Writer) (head *rounds.Head, round rounds.Round, err error) {
	noteHead := func(h *rounds.Head) error {
		head = h
		return nil
	}
	err = c.Send(ctx, r, func(body io.Reader) (err error) {
		round, err = rounds.Read(io.TeeReader(body, w), noteHead, nil)
		return err
	})
	return head, round, err
}

// Source returns the cluster as the source of an archive. Its segments and parts are streams of package rounds, a
// round's Meta is a rounds.Head, and its Position a rounds.Cursor.
func (c *Client) Source() archive.Source { return &source{c: c} }

type source struct {
	c       *Client
	failing *string // see rounds.Request
	every   time.Duration
	oldNode bool // the node has just refused to be told every

	// The newest round had no records, and followed the segment with the position emptyAfter. The archiver may have
	// skipped it; as far as the cluster is concerned it is stored.
	empty      rounds.Cursor
	emptyAfter []byte

	partial   bool      // see rounds.Head
	needsBase bool      // nothing can be restored until a base is stored
	searched  time.Time // when no endpoint was found that runs all services

	mu      sync.Mutex     // held to use leftOut, which Base reads beside the rounds
	leftOut []lack.LeftOut // by the newest round
}

func (s *source) Cluster(ctx context.Context) (archive.Cluster, error) {
	h, err := s.c.RoundsHead(ctx)
	if err != nil {
		return archive.Cluster{}, err
	}
	s.partial = h.Partial
	view, err := s.c.Standby(ctx)
	id, segment := newestKnown(&view)
	return archive.Cluster{ID: h.ClusterID, Standby: h.Standby, Demoted: h.Demoted, Archive: id, Segment: segment}, err
}

// newestKnown returns the archive that a cluster writes or follows, and the newest segment that it knows of.
func newestKnown(view *admin.StandbyView) (id string, segment uint64) {
	if view.Archive != nil {
		return view.Archive.ID, view.Archive.Segment
	}
	return view.Source, max(view.Applied.Number, view.Importing)
}

// AsKnown returns a, which fails at its end if the cluster knows of later segments.
func AsKnown(a *archive.Archive, view *admin.StandbyView) *archive.Archive {
	if id, segment := newestKnown(view); id == a.ID {
		return a.Expecting(segment)
	}
	return a
}

func (s *source) Upkeep(c archive.Condition) {
	s.every = c.Every
	s.needsBase = c.Unrestorable != ""
	if c.Known {
		s.failing = new(rounds.Trouble{Unrestorable: c.Unrestorable, Failing: c.Failing, Gap: c.Gap}.String())
	}
}

// longEvery is the time between rounds from which on the cluster must know it, to tell whether the archive is late.
const longEvery = 10 * time.Second

// ArchiverFailed tells the cluster why its archiver stores nothing.
func (c *Client) ArchiverFailed(ctx context.Context, why error) error {
	r, err := postJSON("/v1/rounds/failed", rounds.Failure{Error: why.Error()})
	if err != nil {
		return err
	}
	return c.Send(ctx, r, nil)
}

func (s *source) Round(ctx context.Context, archiveID string, last *archive.Head, blocks io.Writer) (archive.Round, error) {
	req := rounds.Request{After: rounds.Cursor{Archive: archiveID}, Begin: last == nil, Failing: s.failing}
	switch {
	case last == nil:
	case s.emptyAfter != nil && bytes.Equal(last.Position, s.emptyAfter):
		req.After = s.empty
	case json.Unmarshal(last.Position, &req.After) != nil || req.After.Archive != archiveID:
		return archive.Round{}, fmt.Errorf("%w: segment %d does not say where to go on", archive.ErrStartOver, last.Number)
	}
	if last != nil {
		req.After.Seq = last.Number
	}
	if s.every > longEvery && !s.oldNode {
		req.Every = s.every.Seconds()
	}
	req.Partial = s.partial
	req.After.LeftOut = s.stillLeftOut(req.After.LeftOut)
	head, round, err := s.askCoordinator(ctx, req, blocks)
	if req.Every > 0 && head == nil && HasCode(err, wire.BadRequest) {
		s.oldNode = true
		defer func() { s.oldNode = false }() // the next round may meet an upgraded one
		return s.Round(ctx, archiveID, last, blocks)
	}
	if !req.Partial && len(req.After.LeftOut) > 0 { // an older node cannot read what is lacking
		err = startOverAt(wire.BadRequest, err)
	}
	if err != nil {
		return archive.Round{}, startOverAt(wire.PositionGone, err)
	}
	s.emptyAfter = nil
	if round.Records == 0 && last != nil {
		s.empty = round.Cursor
		s.emptyAfter = last.Position
	}
	s.mu.Lock()
	s.leftOut = round.Cursor.LeftOut
	s.mu.Unlock()
	noteLeftOut(head, round.Cursor.LeftOut)
	meta, errMeta := json.Marshal(head)
	position, err := json.Marshal(round.Cursor)
	return archive.Round{
		Cluster: head.ClusterID, Begun: round.Begun, Fixed: round.Fixed, End: head.Demoted, Meta: meta, Position: position,
		Records: round.Records, Bytes: round.Bytes, Stamped: round.Stamped, RoundTrip: time.Duration(round.RoundTripMS) * time.Millisecond,
	}, errors.Join(errMeta, err)
}

// lackMarker is a service that no cluster has. It makes an older restore --merge, which checks no capability, refuse a
// segment that lacks a service. Newer readers pass over it, since it is unused.
const lackMarker = "(this moment lacks a service: use a newer ringcore)"

// noteLeftOut adds to the head of a stream what is known only at its end.
func noteLeftOut(head *rounds.Head, leftOut []lack.LeftOut) {
	if len(leftOut) == 0 {
		return
	}
	head.Lacks = lack.Services(leftOut)
	needed := map[string]int{lack.Capability: 1}
	maps.Copy(needed, head.Capabilities)
	head.Capabilities = needed
	for i, svc := range head.Services {
		if _, lacking := lack.Find(leftOut, svc.Name); lacking {
			head.Services[i].Unused = false
		}
	}
	head.Services = append(head.Services, rounds.Service{Name: lackMarker, Unused: true})
}

// stillLeftOut returns what the next round is told of the services that the last one has left out. A base waits for them, since
// retention would otherwise delete their last copy. Only if the others need that base does the log get all their records instead.
func (s *source) stillLeftOut(last []lack.LeftOut) []lack.LeftOut {
	all := slices.Clone(last)
	for i := range all {
		if l := &all[i]; s.needsBase && !l.Lack.Since.IsZero() {
			l.Reread = l.Lack.Since
			l.Lack.Since = time.Time{}
		}
	}
	if !s.partial { // an older node refuses the field, and needs none to catch up from its tails or the position
		all = slices.DeleteFunc(all, func(l lack.LeftOut) bool { return l.Reread.IsZero() })
	}
	return all
}

// Limits of the search for a node that runs all services.
const (
	searchTries = 16
	searchTime  = time.Second
	searchEvery = 30 * time.Second
)

// askCoordinator copies a round from a node that runs all services, or else from any. Client.Send turns to the next
// endpoint after each error.
func (s *source) askCoordinator(ctx context.Context, req rounds.Request, blocks io.Writer) (*rounds.Head, rounds.Round, error) {
	begun := time.Now()
	for try := 1; ; try++ {
		req.Here = req.Partial && time.Since(s.searched) < searchEvery
		r, err := postJSON("/v1/rounds", req)
		if err != nil {
			return nil, rounds.Round{}, err
		}
		head, round, err := s.c.copyStream(ctx, r, blocks)
		if head != nil || req.Here || !req.Partial || !HasCode(err, wire.Moved) {
			return head, round, err
		}
		if try == searchTries || time.Since(begun) > searchTime {
			s.searched = time.Now()
		}
	}
}

func (s *source) Base(ctx context.Context) (parts []archive.Part, err error) {
	h, err := s.c.RoundsHead(ctx)
	s.mu.Lock()
	leftOut := s.leftOut
	s.mu.Unlock()
	for _, svc := range h.Services {
		l, lacking := lack.Find(leftOut, svc.Name)
		if l.Unread() {
			continue
		}
		if lacking && !l.Lack.Since.IsZero() {
			return nil, fmt.Errorf("the last one is kept while the archive lacks %s", l.Lack)
		}
		for p := range h.Partitions {
			r := Request{Method: http.MethodGet, Path: partitionPath("/v1/base", svc.Name, p), Query: ringSize(h.Partitions)}
			parts = append(parts, func(ctx context.Context, blocks io.Writer) (archive.Round, error) {
				_, round, err := s.c.copyStream(ctx, r, blocks)
				return archive.Round{Records: round.Records, Bytes: round.Bytes}, startOverAt(wire.Conflict, err)
			})
		}
	}
	return parts, err
}

// Reached implements archive.RoleChanger. A cluster that is a primary, or has its records from elsewhere, refuses that.
func (s *source) Reached(ctx context.Context, a *archive.Archive, h *archive.Head) error {
	if _, err := s.c.EndImport(ctx, Imported(a, 0, h)); !errors.Is(err, ErrRefused) {
		return err
	}
	return nil
}

// HasRole implements archive.RoleChanger.
func (s *source) HasRole(ctx context.Context, c archive.Cluster) (bool, error) {
	view, err := s.c.ConfirmedStandby(ctx)
	if err != nil {
		return false, err
	}
	switch view.Role {
	case admin.IsStandby, admin.IsRestoring:
		return c.Standby, nil
	case admin.IsDemoting, admin.IsSuperseded:
		return c.Demoted, nil
	default:
		return !c.Standby && !c.Demoted, nil
	}
}

// startOverAt makes an error of that code an archive.ErrStartOver.
func startOverAt(code wire.Code, err error) error {
	if HasCode(err, code) {
		return fmt.Errorf("%w: %w", archive.ErrStartOver, err)
	}
	return err
}
