package testcluster

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/backup/restore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// TryBackup backs up all services through n's HTTP API into the new directory dir, as ringcore backup does.
// With a base, the directory of an earlier backup, it is incremental.
func (c *Cluster) TryBackup(n *node.Node, dir, base string) error {
	c.Logf("back up through %s", n.Name())
	ctx, cancel := c.patient()
	defer cancel()
	view, err := n.Admin().Backup(ctx)
	if err != nil {
		return err
	}
	m := backupclient.NewManifest(&view)
	for _, s := range view.Services {
		if s.Unavailable != "" {
			return errors.New(s.Unavailable)
		}
		m.Services = append(m.Services, backup.Service{Name: s.Name, Replicas: s.Replicas})
	}
	var chain backup.Chain
	if base != "" {
		if chain, err = backup.OpenChain(base); err != nil {
			return err
		}
	}
	w, err := backup.Create(dir, m, chain)
	if err != nil {
		return err
	}
	if err = c.backupClient(n).ReadPartitions(ctx, w, &m); err == nil {
		_, err = w.Finish()
	}
	if err != nil {
		return errors.Join(err, w.Abort())
	}
	return nil
}

// TryRestore restores the backup in dir through n, as ringcore restore --merge does.
func (c *Cluster) TryRestore(n *node.Node, dir string) error {
	c.Logf("restore through %s", n.Name())
	ctx, cancel := c.patient()
	defer cancel()
	chain, err := backup.OpenChain(dir)
	if err != nil {
		return err
	}
	view, err := n.Admin().Backup(ctx)
	if err != nil {
		return err
	}
	client := c.backupClient(n)
	if err := restore.Into(client).Buckets(ctx, chain.Newest().Buckets, &view, c.Logf); err != nil {
		return err
	}
	if role, err := client.ConfirmedStandby(ctx); err == nil && role.Role == admin.IsRestoring { // the caller has closed the services
		return restore.Into(client).Partitions(ctx, chain, servicesOf(chain))
	}
	merge := restore.Merge{Restorer: restore.Into(client), Chain: chain, View: &view, Note: c.Logf}
	return merge.Run(ctx, servicesOf(chain))
}

func (c *Cluster) backupClient(n *node.Node) *backupclient.Client {
	web := c.HTTP()
	endpoint := c.endpoint(n)
	send := func(ctx context.Context, r backupclient.Request, read func(io.Reader) error) error {
		return c.roundTrip(ctx, web, endpoint, r, read)
	}
	retry := func(ctx context.Context, try func() error) error {
		err := try()
		for tries := 1; err != nil && ctx.Err() == nil && tries < 5; tries++ {
			time.Sleep(300 * time.Millisecond)
			err = try()
		}
		return err
	}
	return &backupclient.Client{Send: send, Retry: retry, Parallel: 4}
}
