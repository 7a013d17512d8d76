package restore

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Flatten turns a plan into an ordinary backup in the empty folder to. That can be restored over newer records and
// tombstones, since a restore gives each record a new stamp. The cluster merges the versions of a key, and stays
// unchanged. One partition's changes since the base must fit into memory; after a switch-over to fewer
// partitions, all its records. If services are named, it leaves the others out, and the cluster need not have those.
func (r *Restorer) Flatten(ctx context.Context, a *archive.Archive, p *archive.Plan, to store.Folder, services ...string) (backup.Chain, error) {
	past, err := readHistory(ctx, a, p)
	if err != nil {
		return nil, err
	}
	head := &past.last
	m := backup.Manifest{ClusterID: head.ClusterID, Begun: p.To.Begun, Partitions: past.partitions, Replicas: head.Replicas, Buckets: head.Buckets}
	s := &sorter{Spool: store.Spool{Memory: store.SpoolMemory}, partitions: m.Partitions}
	for _, svc := range head.Services {
		if svc.Unused && len(services) == 0 {
			continue
		}
		if len(services) == 0 || slices.Contains(services, svc.Name) {
			m.Services = append(m.Services, backup.Service{Name: svc.Name, Replicas: svc.Replicas, Paused: svc.Paused, UnknownFields: svc.UnknownFields})
			s.services = append(s.services, svc.Name)
		}
	}
	defer s.Close()
	err = a.EachPart(ctx, p.Base, 1, func(part *archive.Segment) error { return s.add(ctx, part, true, past.inBase) })
	if err == nil {
		err = a.Each(ctx, p.From, p.To, func(segment *archive.Segment) error { return s.add(ctx, segment, false, past.inLog) })
	}
	if err != nil {
		return nil, err
	}
	w, err := backup.CreateFolder(ctx, to, m, nil)
	if err != nil {
		return nil, err
	}
	err = r.client.EachPartition(ctx, s.services, m.Partitions, func(ctx context.Context, service string, p int) error {
		blocks, out := io.Pipe()
		merged := make(chan struct{})
		go func() {
			defer close(merged)
			out.CloseWithError(r.mergePartition(ctx, s, rounds.Part{Service: service, Partition: p}, out))
		}()
		err := w.Part(service, p, blocks, func(int) {})
		blocks.CloseWithError(err)
		<-merged
		return err
	})
	if err != nil {
		return nil, err
	}
	set, err := w.Finish()
	if err != nil {
		return nil, err
	}
	set.ID = FlattenedID(a, p.To.Number)
	return backup.Chain{set}, nil
}

// sorter sorts records into two files for each partition: those of the base, in key order, and the others.
type sorter struct {
	store.Spool
	partitions int      // no segment has fewer
	services   []string // it drops the records of others
}

func sortedFile(part rounds.Part, base bool) string { return fmt.Sprint(part, base) }

func (s *sorter) add(ctx context.Context, segment *archive.Segment, base bool, skip outdated) error {
	if segment.Takeover {
		return nil
	}
	var of int
	head := func(h *rounds.Head) error {
		of = h.Partitions
		if of < s.partitions {
			return fmt.Errorf("%w: a file has %d partitions, and the log names no fewer than %d", archive.ErrDamaged, of, s.partitions)
		}
		return nil
	}
	item := func(service string, p int, it *wire.Item) error {
		if skip.has(service, segment) || !slices.Contains(s.services, service) {
			return nil
		}
		placed := *it
		if host.IsHidden(it.Key) { // a message's key depends on the ring
			_, placed.Key = host.PlaceHidden(it.Key, ring.Partition(p), of, new(ring.Ring), s.partitions)
			if placed.Key == nil {
				return nil
			}
		}
		inOrder := base && of == s.partitions && bytes.Equal(placed.Key, it.Key)
		name := sortedFile(rounds.Part{Service: service, Partition: int(ring.Partition(p).Parent(of, s.partitions))}, inOrder)
		return s.Append(name, wire.AppendItem(nil, &placed))
	}
	return segment.Read(ctx, func(blocks io.Reader) error {
		_, err := rounds.Read(blocks, head, item)
		return err
	})
}

// mergePartition writes the live records of a partition to w, as the cluster would for a backup.
func (r *Restorer) mergePartition(ctx context.Context, s *sorter, part rounds.Part, w io.Writer) error {
	var changes []wire.Item
	err := s.Items(sortedFile(part, false), func(it wire.Item) error {
		changes = append(changes, it)
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(changes, func(a, b wire.Item) int { return bytes.Compare(a.Key, b.Key) })
	m := &versionMerger{client: r.client, service: part.Service, out: wire.NewBlockWriter(w)}
	leaves := storage.AllLeaves()
	if err := m.out.Block(wire.BlockLeaves, leaves[:]); err != nil {
		return err
	}
	changesBefore := func(key []byte) (err error) {
		for ; err == nil && len(changes) > 0 && (key == nil || bytes.Compare(changes[0].Key, key) < 0); changes = changes[1:] {
			err = m.add(ctx, changes[0])
		}
		return err
	}
	err = s.Items(sortedFile(part, true), func(it wire.Item) error {
		if err := changesBefore(it.Key); err != nil {
			return err
		}
		return m.add(ctx, it)
	})
	if err == nil {
		err = changesBefore(nil)
	}
	if err == nil {
		err = m.flush(ctx, 0)
	}
	if err != nil {
		return err
	}
	return m.out.End()
}

// versionMerger takes items in key order, and writes one for each key that is not deleted.
type versionMerger struct {
	client  *backupclient.Client
	service string
	out     *wire.BlockWriter

	items    []wire.Item
	size     int
	repeated bool // a key is in items twice
}

func (m *versionMerger) add(ctx context.Context, it wire.Item) error {
	m.repeated = m.repeated || len(m.items) > 0 && bytes.Equal(m.items[len(m.items)-1].Key, it.Key)
	m.items = append(m.items, it)
	m.size += len(it.Key) + len(it.Value) + 32
	if m.size < importBody {
		return nil
	}
	return m.flush(ctx, 1) // more versions of the last key may follow
}

// flush merges the items, and writes all but the last keep of them.
func (m *versionMerger) flush(ctx context.Context, keep int) error {
	if m.repeated {
		if err := m.merge(ctx); err != nil {
			return fmt.Errorf("merge versions of records of service %s: %w", m.service, err)
		}
	}
	for ; len(m.items) > keep; m.items = m.items[1:] {
		if m.items[0].Deleted {
			continue
		}
		if err := m.out.Item(&m.items[0]); err != nil {
			return err
		}
	}
	m.size = 0
	m.repeated = false
	return nil
}

// merge asks the cluster, which has the service's code.
func (m *versionMerger) merge(ctx context.Context) error {
	var body bytes.Buffer
	out := wire.NewBlockWriter(&body)
	for i := range m.items {
		_ = out.Item(&m.items[i]) // a buffer does not fail
	}
	_ = out.End() // a buffer does not fail
	req := backupclient.MergeRequest(m.service, body.Bytes())
	return m.client.Retry(ctx, func() error {
		return m.client.Send(ctx, req, func(blocks io.Reader) error {
			m.items = nil
			for in := wire.NewBlockReader(blocks); ; {
				it, err := in.Item(nil)
				if err == io.EOF {
					return nil
				} else if err != nil {
					return err
				}
				it.Key = bytes.Clone(it.Key)
				it.Value = bytes.Clone(it.Value)
				m.items = append(m.items, it)
			}
		})
	})
}
