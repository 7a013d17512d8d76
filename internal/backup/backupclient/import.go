package backupclient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/archive"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// importBody is about how many bytes of records go with one request.
const importBody = 2 << 20

// ErrNotNew matches the refusal of a cluster that has records or tombstones, which would hide those of an archive.
var ErrNotNew error = &wire.Error{Code: wire.Unmet}

// Standby returns the cluster's role and progress.
func (c *Client) Standby(ctx context.Context) (admin.StandbyView, error) {
	return c.askStandby(ctx, Request{Method: http.MethodGet, Path: "/v1/standby"})
}

func (c *Client) changeStandby(ctx context.Context, path string, body any) (admin.StandbyView, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return admin.StandbyView{}, err
	}
	return c.askStandby(ctx, Request{Method: http.MethodPost, Path: path, Body: b})
}

func (c *Client) askStandby(ctx context.Context, r Request) (view admin.StandbyView, err error) {
	err = c.Retry(ctx, func() error {
		view = admin.StandbyView{}
		return c.Send(ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&view) })
	})
	return view, err
}

// hasCode reports whether the cluster has answered with one of the codes.
func hasCode(err error, codes ...wire.Code) bool {
	return slices.ContainsFunc(codes, func(code wire.Code) bool { return errors.Is(err, &wire.Error{Code: code}) })
}

// Misconfigured reports whether the cluster has answered that it does not know or allow a request.
func Misconfigured(err error) bool {
	return hasCode(err, wire.NotSupported, wire.NotFound, wire.BadRequest, wire.Unauthenticated, wire.Forbidden)
}

// BeginRestore has the cluster refuse requests to the services, and hold their deferred calls, until EndRestore.
// Both do nothing with nodes of an older version.
func (c *Client) BeginRestore(ctx context.Context, backupID string, services []string) error {
	return c.markRestore(ctx, "/v1/restore/begin", admin.RestoreRequest{Backup: backupID, Services: services})
}

// EndRestore ends the restore of a backup, if one has begun. It fails if that of another backup is unfinished.
func (c *Client) EndRestore(ctx context.Context, backupID string) error {
	return c.markRestore(ctx, "/v1/restore/end", admin.RestoreRequest{Backup: backupID})
}

func (c *Client) markRestore(ctx context.Context, path string, req admin.RestoreRequest) error {
	if _, err := c.changeStandby(ctx, path, req); !hasCode(err, wire.NotFound, wire.NotSupported) {
		return err
	}
	return nil
}

// RestoreArchive imports a plan into a new cluster, which serves nothing until all of it is there. After an error it
// may be called again with the same plan. See ErrNotNew.
func (c *Client) RestoreArchive(ctx context.Context, a *archive.Archive, p *archive.Plan) error {
	view, err := c.Standby(ctx)
	overtakes := rounds.Overtakes(view.Time, view.StampTime, p.To.StampTime())
	if err == nil && !overtakes {
		err = rounds.AwaitClock(ctx, view.Time, view.StampTime, p.To.StampTime())
	}
	if err == nil {
		err = c.importPlan(ctx, a, p, false)
	}
	if err != nil {
		return err
	}
	return c.EndRestore(ctx, a.ID)
}

// importPlan imports a base and the segments that make it whole. With serve the cluster is a standby then.
func (c *Client) importPlan(ctx context.Context, a *archive.Archive, p *archive.Plan, serve bool) error {
	past, err := readHistory(ctx, a, p)
	if err != nil {
		return err
	}
	begin := admin.ImportRequest{Archive: a.ID, URL: a.String(), Base: p.Base.Name, To: p.To.Number, Fixed: p.To.Fixed, Meta: p.To.Meta}
	if serve { // its writes may reach the old primary, so they must follow all stamps of that, not only the imported ones
		begin.Fixed = p.To.StampTime()
	}
	if _, err := c.changeStandby(ctx, "/v1/standby/import/begin", begin); err != nil {
		return err
	}
	if err := c.followPauses(ctx, nil, p.To.Meta); err != nil {
		return err
	}
	err = a.EachPart(ctx, p.Base, c.Parallel, func(part *archive.Segment) error {
		return c.importing(ctx, a, 2, past.inBase, func(add func(*archive.Segment) error) error { return add(part) })
	})
	if err == nil {
		err = c.importing(ctx, a, c.Parallel, past.inLog, func(add func(*archive.Segment) error) error { return a.Each(ctx, p.From, p.To, add) })
	}
	if err != nil {
		return err
	}
	end := imported(a, 0, p.To)
	end.Serve = serve
	_, err = c.changeStandby(ctx, "/v1/standby/import/end", end)
	return err
}

// imported says that the segments after from and up to h are imported.
func imported(a *archive.Archive, from uint64, h *archive.Head) admin.ImportEnd {
	to := admin.ImportedSegment{Number: h.Number, Writer: h.Cluster, Time: h.Begun.UTC(), Position: positionOf(h), End: h.End, Takeover: h.Takeover}
	to.Idle = h.Records == 0 && !h.End && !h.Takeover
	return admin.ImportEnd{Archive: a.ID, URL: a.String(), From: from, To: to}
}

// positionOf returns the Position of a segment's cursor. Without one it is 0, which keeps all tombstones.
func positionOf(h *archive.Head) uint64 {
	var cursor rounds.Cursor
	_ = json.Unmarshal(h.Position, &cursor) // see above
	return cursor.Position
}

// importing sends the records of the segments that feed adds, with up to limit requests in flight. Records carry
// their stamps, so their order does not matter.
func (c *Client) importing(ctx context.Context, a *archive.Archive, limit int, skip outdated, feed func(add func(*archive.Segment) error) error) error {
	s := &importSender{c: c, archive: a.ID, skip: skip}
	s.group, s.ctx = errgroup.WithContext(ctx)
	s.group.SetLimit(max(limit, 1))
	err := feed(s.add)
	if err == nil {
		err = s.flush()
	}
	if failed := s.group.Wait(); failed != nil { // the root cause
		return failed
	}
	return err
}

// importSender cuts the records of segments into requests.
type importSender struct {
	c       *Client
	archive string
	skip    outdated
	group   *errgroup.Group
	ctx     context.Context

	partitions     int // of the source
	body           *bytes.Buffer
	out            *rounds.Writer // nil until the body has a record
	records, bytes int64
}

func (s *importSender) add(segment *archive.Segment) error {
	defer s.c.report(1, 0, 0)
	if segment.Records == 0 {
		return nil
	}
	return segment.Read(s.ctx, func(blocks io.Reader) error {
		_, err := rounds.Read(blocks, s.head, func(service string, partition int, it *wire.Item) error {
			if s.skip.has(service, segment) {
				return nil
			}
			return s.item(service, partition, it)
		})
		return err
	})
}

func (s *importSender) head(h *rounds.Head) (err error) {
	if h.Partitions != s.partitions {
		err = s.flush()
		s.partitions = h.Partitions
	}
	return err
}

func (s *importSender) item(service string, partition int, it *wire.Item) error {
	if s.out == nil {
		s.body = new(bytes.Buffer)
		var err error
		if s.out, err = rounds.NewWriter(s.body, &rounds.Head{Partitions: s.partitions}); err != nil {
			return err
		}
	}
	s.records, s.bytes = s.records+1, s.bytes+int64(len(it.Key)+len(it.Value))
	if err := s.out.Item(service, partition, it); err != nil || s.body.Len() < importBody {
		return err
	}
	return s.flush()
}

func (s *importSender) flush() error {
	if s.out == nil {
		return nil
	}
	if err := s.out.End(&rounds.Round{}); err != nil {
		return err
	}
	r := Request{
		Method: http.MethodPost, Path: "/v1/standby/import/records", Query: url.Values{"archive": {s.archive}},
		Header: http.Header{"Content-Type": {admin.RecordBlocks}}, Body: s.body.Bytes(),
	}
	records, size := s.records, s.bytes
	s.out, s.records, s.bytes = nil, 0, 0
	s.group.Go(func() error {
		var done admin.Restored
		err := s.c.Retry(s.ctx, func() error {
			return s.c.Send(s.ctx, r, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
		})
		if err == nil && done.Records != records {
			err = fmt.Errorf("the node has stored %d of %d", done.Records, records)
		}
		if err != nil {
			return fmt.Errorf("import records: %w", err)
		}
		s.c.report(0, records, size)
		return nil
	})
	return s.ctx.Err()
}
