package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	partitions = 64              // the default
	seeds      = 31 * partitions // records before a bulk load, so that each partition has some
)

// bulkLoaded is ringcore for data sets that puts would take many minutes to write.
func (b *bench) bulkLoaded(ctx context.Context, nodes, records, size int) (*cluster, error) {
	b.report.remark("the large data set was written as compact files while the nodes were stopped")
	c, err := b.ringcore(ctx, nodes, seeds, size)
	if err != nil || c.records == records {
		return c, err
	}
	c.records = records
	return c, b.restart(ctx, c, nil, func(nodes []*proc) error { return bulkLoad(ctx, nodes, records) })
}

// bulkLoad replaces the partition files of stopped nodes, which all hold every partition, with files of so many
// records. Puts would write several times the bytes. Each record is a copy of the partition's newest.
func bulkLoad(ctx context.Context, nodes []*proc, records int) error {
	l := &bulkLoader{}
	for _, i := range inKeyOrder(records) {
		p := ring.Locate(ring.HashKey(bucket, load.Key(i)), partitions)
		l.keys[p] = append(l.keys[p], i)
	}
	for _, n := range nodes {
		if err := l.node(ctx, filepath.Join(n.Cmd.Dir, "data")); err != nil {
			return fmt.Errorf("bulk load: %w", err)
		}
		note("%s has its files", filepath.Base(n.Cmd.Dir))
	}
	return nil
}

// inKeyOrder lists the numbers below n in the order of their keys: 0, 1, 10, 100, 11 and so on.
func inKeyOrder(n int) []int {
	all := make([]int, 1, n)
	var visit func(from, to int)
	visit = func(from, to int) {
		for i := from; i < min(to, n); i++ {
			all = append(all, i)
			visit(10*i, 10*i+10)
		}
	}
	visit(1, 10)
	return all
}

type bulkLoader struct {
	keys   [partitions][]int
	record [partitions]vnodes.Record // from the first node, so that the replicas are equal
}

func (l *bulkLoader) node(ctx context.Context, dir string) error {
	id := storage.Identity{Service: "kv"}
	raw, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err := errors.Join(err, json.Unmarshal(raw, &id)); err != nil {
		return err
	}
	folder := filepath.Join(dir, "clusters", id.ClusterID, "vnodes")
	if err := unsealNotes(folder); err != nil {
		return err
	}
	disk, err := storage.OpenDisk(folder, storage.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(4)
	for p := range partitions {
		id := id
		id.Partition = p
		g.Go(func() error { return l.file(ctx, disk, id) })
	}
	return errors.Join(g.Wait(), disk.Close())
}

// unsealNotes has the node's next start note its files anew. It would otherwise refuse them, as not the ones that it has written.
func unsealNotes(folder string) error {
	journal, err := storage.OpenJournal(filepath.Join(folder, "journal.bolt"))
	if err != nil {
		return err
	}
	return errors.Join(journal.Set("notes", nil), journal.Close())
}

func (l *bulkLoader) file(ctx context.Context, disk *storage.Disk, id storage.Identity) error {
	name, record := fmt.Sprintf("kv/p%04d.bolt", id.Partition), &l.record[id.Partition]
	st, err := disk.Open(id, name)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if record.Value == nil {
		err = st.Ascend(nil, func(_ []byte, r vnodes.Record) bool {
			if r.Stamp.Time > record.Stamp.Time {
				*record = vnodes.Record{Stamp: r.Stamp, Flags: r.Flags, Value: bytes.Clone(r.Value)}
			}
			return true
		})
	}
	if err := errors.Join(err, st.Drop()); err != nil {
		return err
	}
	if st, err = disk.Fill(id, name); err != nil {
		return err
	}
	var writes []storage.Write
	for batch := range slices.Chunk(l.keys[id.Partition], 4096) {
		writes = writes[:0]
		for _, i := range batch {
			writes = append(writes, storage.Write{Key: codec.RecordKey(bucket, load.Key(i)), Record: *record})
		}
		st.Append(writes, func(error) {}) // copies sorted records; FinishFill reports errors
	}
	_, err = storage.FinishFill(st)
	return err
}
