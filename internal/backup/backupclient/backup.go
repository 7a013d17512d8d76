package backupclient

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// NewManifest begins the manifest of a backup of the cluster. The caller adds the services.
func NewManifest(view *admin.BackupView) backup.Manifest {
	return backup.Manifest{
		ClusterID: view.ClusterID, Begun: view.Time, Version: view.Version, Epoch: view.Epoch,
		Partitions: view.Partitions, Replicas: view.Replicas, Buckets: view.Buckets, Whole: view.Whole,
	}
}

// ReadPartitions copies all partitions of m's services into w, and if m is to be whole, what changes meanwhile.
func (c *Client) ReadPartitions(ctx context.Context, w *backup.Writer, m *backup.Manifest) error {
	var services []string
	for _, s := range m.Services {
		services = append(services, s.Name)
	}
	own := *c
	own.recent = newRecentChanges()
	read := own.readParts
	if m.Whole {
		read = own.readWhole
	}
	if err := read(ctx, w, m, allParts(services, m.Partitions)); err != nil {
		return err
	}
	return own.recent.addTo(w)
}

func (c *Client) readParts(ctx context.Context, w *backup.Writer, m *backup.Manifest, parts []rounds.Part) error {
	return c.eachPart(ctx, parts, func(ctx context.Context, service string, p int) error {
		err := c.Retry(ctx, func() error { return c.readPartition(ctx, w, service, p, m.Partitions) })
		if c.Partial && HasCode(err, wire.Unavailable) {
			return &LackError{[]lack.Lack{{Service: service, Cause: rounds.OneLine(err.Error(), 400)}}}
		}
		return err
	})
}

func (c *Client) readPartition(ctx context.Context, w *backup.Writer, service string, p, of int) error {
	r := FoldRequest(service, p, of, w.Known(service, p))
	r.Header = http.Header{"Prefer": {"changes"}}
	var records, bytes int64
	count := func(n int) {
		records++
		bytes += int64(n)
		c.Report(0, 1, int64(n))
	}
	err := c.Send(ctx, r, func(body io.Reader) error {
		rest, err := c.recent.take(rounds.Part{Service: service, Partition: p}, body, count)
		if err != nil {
			return err
		}
		return w.Part(service, p, rest, count)
	})
	if err != nil {
		c.Report(0, -records, -bytes)
		return fmt.Errorf("read partition %d of service %s: %w", p, service, err)
	}
	return nil
}
