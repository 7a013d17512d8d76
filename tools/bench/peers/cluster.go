package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/internal/fastpath"
)

const valueSize = 100

var errMissing = errors.New("a key that was put is not there")

// cluster is a system's servers, its records and a client.
type cluster struct {
	dir           string
	records, size int
	procs         []*proc
	target        load.Target
	close         func()         // closes the client
	client        *client.Client // of Ringcore
	addr          string         // of Redis' primary
	binary        string         // of Ringcore; the run's if empty
	partitions    int            // of Ringcore; the default if 0
	off           fastpath.Off   // in Ringcore's nodes and client
}

// cluster returns the cluster of a name, which start sets up at the first call. It runs until release.
func (b *bench) cluster(name string, records, size int, start func(*cluster) error) (*cluster, error) {
	if c := b.clusters[name]; c != nil {
		return c, nil
	}
	c := &cluster{dir: filepath.Join(b.work, name), records: records, size: size}
	b.cleanup(func() { c.stop(os.Kill) })
	if err := start(c); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	note("%s is loaded", name)
	b.clusters[name] = c
	return c, nil
}

// start adds a server.
func (c *cluster) start(command ...string) error {
	p, err := startProc(filepath.Join(c.dir, fmt.Sprint("n", len(c.procs)+1)), command)
	if err == nil {
		c.procs = append(c.procs, p)
	}
	return err
}

func (c *cluster) stop(signal os.Signal) {
	if c.close != nil {
		c.close()
	}
	for _, p := range c.procs {
		_ = p.Signal(signal) // it may have ended
	}
	for _, p := range c.procs {
		<-p.Exited()
	}
	c.close, c.procs = nil, nil
}

// preload writes every record once, in batches. The values do not compress.
func (c *cluster) preload(ctx context.Context, put func(keys, values [][]byte) error) error {
	batch := min(1+(1<<20)/c.size, 2000)
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for first := 0; first < c.records && running.Err() == nil; first += batch {
		g.Go(func() (err error) {
			keys := make([][]byte, min(batch, c.records-first))
			for i := range keys {
				keys[i] = load.Key(first + i)
			}
			values := make([]byte, len(keys)*c.size)
			rand.Read(values)
			for range 5 { // a saturated disk may make a batch time out
				if err = put(keys, slices.Collect(slices.Chunk(values, c.size))); err == nil || ctx.Err() != nil {
					break
				}
				note("preload: %v", err)
			}
			return err
		})
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// awaitIdle waits until the servers use less than a sixth of a processor each, for half a minute at most.
func (c *cluster) awaitIdle(ctx context.Context) error {
	const period = 500 * time.Millisecond
	idle := side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		time.Sleep(d)
		return sample{}, ctx.Err()
	}}
	for range 60 {
		if s, err := idle.measure(ctx, period); err != nil || s.cpu < time.Duration(len(c.procs))*period/6 {
			return err
		}
	}
	note("%s is still busy", filepath.Base(c.dir))
	return nil
}

// side is a load on the cluster's records.
func (c *cluster) side(l load.Load) side {
	l.Target = c.target
	l.Keys = c.records
	l.Sizes = load.Size(c.size)
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) { return runLoad(ctx, l, d) }}
}
