//go:build linux && (amd64 || arm64)

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client"
)

// scans read all records of a node. The scrub comes first, so that it rests during the others.
var scans = []struct {
	name string
	run  func(*cluster, context.Context) error
}{
	{"scrub", (*cluster).awaitScrub},
	{"backup", (*cluster).backUp},
	{"join", (*cluster).join},
}

func (t *trial) agedReads(ctx context.Context) error {
	compact, err := t.readsOfScans(ctx, 0)
	if err := errors.Join(err, t.cleanUp()); err != nil {
		return err
	}
	aged, err := t.readsOfScans(ctx, *age)
	if err != nil {
		return err
	}
	for i, scan := range scans {
		ratio := aged[i].reads / compact[i].reads
		t.printf("%s: %.0f reads of %.0f MB when aged, %.0f of %.0f MB when compact: %.1f times",
			scan.name, aged[i].reads, aged[i].readBytes/1e6, compact[i].reads, compact[i].readBytes/1e6, ratio)
		t.goal(ratio <= 3, "at most 3 times the reads")
	}
	return nil
}

// readsOfScans only counts, so the volume is not throttled.
func (t *trial) readsOfScans(ctx context.Context, overwrites float64) (used []traffic, _ error) {
	c, err := t.filledCluster(ctx, 1, overwrites)
	if err != nil {
		return nil, err
	}
	if err := c.restart(ctx, t.build); err != nil {
		return nil, err
	}
	source := c.nodes[0]
	for _, scan := range scans {
		progress("%s", scan.name)
		if err := source.evict(); err != nil {
			return nil, err
		}
		before := source.traffic()
		if err := scan.run(c, ctx); err != nil {
			return nil, err
		}
		used = append(used, source.traffic().minus(before))
	}
	return used, nil
}

// restart restarts a lone node with an empty and limited page cache.
func (c *cluster) restart(ctx context.Context, b build) error {
	c.nodes[0].stop(syscall.SIGTERM)
	if err := errors.Join(c.nodes[0].evict(), c.nodes[0].group.limitMemory(c.nodes[0].memory)); err != nil {
		return err
	}
	return c.start(ctx, 0, b)
}

// awaitScrub waits for the first pass since the start of a lone node.
func (c *cluster) awaitScrub(ctx context.Context) error {
	return eventually(ctx, "the scrub", func() error {
		passes, err := c.metric(ctx, "scrub_passes_total")
		if passes == 0 {
			return cmp.Or(c.nodes.crash(), err, errors.New("its first pass has not ended"))
		}
		return nil
	})
}

// background keeps the volume of a restarted node busy with puts of a few adjacent keys. Those need next to no reads, so
// the device's reads are those of background work. Here reads alone may take all the volume's operations.
func (t *trial) background(ctx context.Context) error {
	const hotKeys, writers, window = 100, 4, 5 * time.Second
	c, err := t.filledCluster(ctx, 1, *age)
	if err != nil {
		return err
	}
	node, s := c.nodes[0], c.kv()
	if err := errors.Join(c.restart(ctx, t.build), node.group.throttle(node.volume, *iops, *mbps*1e6)); err != nil {
		return err
	}
	puts := closedLoop(ctx, writers, func(ctx context.Context) error { return s.write(ctx, key(rand.IntN(hotKeys))) })
	defer puts.stop()
	expiring := openLoop(ctx, 1, func(ctx context.Context) error {
		return c.client.Put(ctx, bucket, []byte(s.anyKey()), value(), client.WriteOptions{Expires: time.Now().Add(window)})
	})
	defer expiring.stop()
	scrapes := openLoop(ctx, 1/window.Seconds(), func(ctx context.Context) error {
		_, err := fetch(ctx, 0, "/metrics")
		return err
	})
	defer scrapes.stop()

	var mean, most float64
	windows := int(max(*length, 2*time.Minute) / window)
	for range windows {
		before := node.traffic()
		if err := puts.watch(ctx, c.nodes, window); err != nil {
			return err
		}
		used := node.traffic().minus(before).per(window.Seconds())
		share := max(used.reads/float64(*iops), used.readBytes/1e6/float64(*mbps))
		mean += share / float64(windows)
		most = max(most, share)
	}
	t.printf("reads take %.2f of the volume, and %.2f in the worst %s; a scrape takes up to %d ms", mean, most, window, scrapes.take().p99().Milliseconds())
	t.printf("puts: %v", puts.take())
	t.goal(most <= 0.2, "at most a fifth of the volume")
	return expiring.take().example
}

// rollback has the reference read, scrub and overwrite the files that a later build has aged.
func (t *trial) rollback(ctx context.Context) error {
	older := t.report.reference
	if t.build == older {
		t.printf("is the reference: it opens the files of the builds that follow")
		return nil
	}
	c, err := t.filledCluster(ctx, 1, *age)
	if err != nil {
		return err
	}
	want, err := c.checksum(ctx)
	if err != nil {
		return err
	}
	if err := c.restart(ctx, older); err != nil {
		return err
	}
	got, err := c.checksum(ctx)
	if err != nil || got != want {
		return cmp.Or(err, fmt.Errorf("%s reads other values", older.name))
	}
	s := c.kv()
	if err := s.writeAll(ctx, s.records/10, func(int) string { return s.anyKey() }); err != nil {
		return err
	}
	if err := c.awaitScrub(ctx); err != nil {
		return err
	}
	damaged, err := c.metric(ctx, "storage_damage_found_total")
	if err != nil || damaged > 0 {
		return cmp.Or(err, fmt.Errorf("%s finds %g damaged files", older.name, damaged))
	}
	t.printf("%s reads the same %d values, overwrites a tenth, and finds no damage", older.name, s.records)
	return nil
}

// checksum reads all values.
func (c *cluster) checksum(ctx context.Context) (uint32, error) {
	sum, records := crc32.NewIEEE(), c.trial.records()
	for first := 0; first < records; first += putBatch {
		keys := make([][]byte, min(putBatch, records-first))
		for i := range keys {
			keys[i] = []byte(key(first + i))
		}
		results, err := c.client.GetMany(ctx, bucket, keys, client.ReadOptions{})
		if err != nil {
			return 0, err
		}
		for i, r := range results {
			if len(r.Value) != *valueSize {
				return 0, fmt.Errorf("key %s has %d bytes", keys[i], len(r.Value))
			}
			sum.Write(r.Value)
		}
	}
	return sum.Sum32(), nil
}
