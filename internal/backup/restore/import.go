package restore

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// importBody is about how many bytes of records go with one request.
const importBody = 2 << 20

// Archive imports a plan into a new cluster, which serves nothing until all of it is there. After an error it
// may be called again with the same plan. See backupclient.ErrNotNew.
func (r *Restorer) Archive(ctx context.Context, a *archive.Archive, p *archive.Plan) error {
	view, err := r.client.Standby(ctx)
	overtakes := rounds.Overtakes(view.Time, view.StampTime, p.To.StampTime())
	if err == nil && !overtakes {
		err = rounds.AwaitClock(ctx, view.Time, view.StampTime, p.To.StampTime())
	}
	if err == nil {
		err = r.ImportPlan(ctx, a, p, false)
	}
	if err != nil {
		return err
	}
	return r.client.EndRestore(ctx, a.ID)
}

// ImportPlan imports a base and the segments that make it whole. With serve the cluster is a standby then.
func (r *Restorer) ImportPlan(ctx context.Context, a *archive.Archive, p *archive.Plan, serve bool) error {
	past, err := readHistory(ctx, a, p)
	if err != nil {
		return err
	}
	begin := admin.ImportRequest{Archive: a.ID, URL: a.String(), Base: p.Base.Name, To: p.To.Number, Fixed: p.To.Fixed, Meta: p.To.Meta}
	begin.Partial = len(past.last.Lacks) > 0
	if serve { // its writes may reach the old primary, so they must follow all stamps of that, not only the imported ones
		begin.Fixed = p.To.StampTime()
	}
	if _, err := r.client.BeginImport(ctx, begin); err != nil {
		return err
	}
	if err := r.inheritPauses(ctx, nil, p.To.Meta, nil); err != nil {
		return err
	}
	if err := r.importFiles(ctx, a, p, past.inBase.passes, past.inLog.passes); err != nil {
		return err
	}
	end := backupclient.Imported(a, 0, p.To)
	end.Serve = serve
	_, err = r.client.EndImport(ctx, end)
	return err
}

// importFiles sends the records of a plan, which need not have a base.
func (r *Restorer) importFiles(ctx context.Context, a *archive.Archive, p *archive.Plan, inBase, inLog filter) error {
	if p.Base != nil {
		err := a.EachPart(ctx, p.Base, r.client.Parallel, func(part *archive.Segment) error {
			return r.importing(ctx, a, 2, inBase, func(add func(*archive.Segment) error) error { return add(part) })
		})
		if err != nil {
			return err
		}
	}
	return r.importing(ctx, a, r.client.Parallel, inLog, func(add func(*archive.Segment) error) error { return a.Each(ctx, p.From, p.To, add) })
}

// filter reports whether a record of a file is to be imported.
type filter func(service string, file *archive.Segment, it *wire.Item) (bool, error)

// passes is the filter of the records that are not outdated.
func (o outdated) passes(service string, file *archive.Segment, _ *wire.Item) (bool, error) {
	return !o.has(service, file), nil
}

// ImportSegments takes a standby from the segment after to the last of batch, which follows it without a gap.
func (r *Restorer) ImportSegments(ctx context.Context, a *archive.Archive, after *archive.Head, batch []*archive.Segment) error {
	to := batch[len(batch)-1].Head
	begin := admin.ImportRequest{Archive: a.ID, To: to.Number, Fixed: to.StampTime(), Meta: to.Meta, Removed: RemovedServices(after.Meta, to.Meta)}
	begin.Partial = r.Partial
	view, err := r.client.BeginImport(ctx, begin)
	if err != nil {
		return err
	}
	skipped := outdated{}
	for _, s := range view.Skipped {
		skipped[s.Service] = math.MaxUint64
	}
	if !bytes.Equal(after.Meta, to.Meta) {
		if err := r.inheritPauses(ctx, after.Meta, to.Meta, view.Skipped); err != nil {
			return err
		}
	}
	err = r.importing(ctx, a, r.client.Parallel, skipped.passes, func(add func(*archive.Segment) error) (err error) {
		for i := 0; i < len(batch) && err == nil; i++ {
			err = add(batch[i])
		}
		return err
	})
	if err != nil {
		return err
	}
	_, err = r.client.EndImport(ctx, backupclient.Imported(a, after.Number, &to))
	return err
}

// importing sends the records of the segments that feed adds, with up to limit requests in flight. Records carry
// their stamps, so their order does not matter.
func (r *Restorer) importing(ctx context.Context, a *archive.Archive, limit int, wanted filter, feed func(add func(*archive.Segment) error) error) error {
	s := &importSender{client: r.client, archive: a.ID, wanted: wanted}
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

// importSender splits the records of segments into requests.
type importSender struct {
	client  *backupclient.Client
	archive string
	wanted  filter
	group   *errgroup.Group
	ctx     context.Context

	partitions     int // of the source
	body           *bytes.Buffer
	out            *rounds.Writer // nil until the body has a record
	records, bytes int64
}

func (s *importSender) add(segment *archive.Segment) error {
	defer s.client.Report(1, 0, 0)
	if segment.Records == 0 {
		return nil
	}
	return segment.Read(s.ctx, func(blocks io.Reader) error {
		_, err := rounds.Read(blocks, s.head, func(service string, partition int, it *wire.Item) error {
			if ok, err := s.wanted(service, segment, it); !ok {
				return err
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
	s.records++
	s.bytes += int64(len(it.Key) + len(it.Value))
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
	req := backupclient.ImportRequest(s.archive, s.body.Bytes())
	records, size := s.records, s.bytes
	s.out = nil
	s.records = 0
	s.bytes = 0
	s.group.Go(func() error {
		var done admin.Restored
		err := s.client.Retry(s.ctx, func() error {
			return s.client.Send(s.ctx, req, func(body io.Reader) error { return json.NewDecoder(body).Decode(&done) })
		})
		if err == nil && done.Records != records {
			err = fmt.Errorf("the node has stored %d of %d", done.Records, records)
		}
		if err != nil {
			return fmt.Errorf("import records: %w", err)
		}
		s.client.Report(0, records, size)
		return nil
	})
	return s.ctx.Err()
}
