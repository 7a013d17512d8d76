package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
)

// A backup's parts are read at different moments. Its changes are what was written to exact records meanwhile, up to a
// moment at which no transaction or message was half done. They have tombstones, and replace older records. They count
// only in the newest backup of a chain: the hash trees describe the parts alone.

func changesName(service string, p int) string { return fmt.Sprintf("%s/%04d.changes.zst", service, p) }

// changeSet is the newest change of each key of a partition.
type changeSet map[string]wire.Item

// add keeps it, unless the set has a newer one.
func (c changeSet) add(it wire.Item) {
	if have, ok := c[string(it.Key)]; !ok || it.Stamp.Compare(have.Stamp) > 0 || it.Stamp == have.Stamp && it.Deleted {
		c[string(it.Key)] = it
	}
}

// replaces reports whether a change takes the place of a part's record. It drops a change that is older.
func (c changeSet) replaces(it *wire.Item) bool {
	change, ok := c[string(it.Key)]
	if ok && change.Stamp.Compare(it.Stamp) < 0 {
		delete(c, string(it.Key))
		return false
	}
	return ok
}

// each calls fn with the changes in key order.
func (c changeSet) each(fn func(*wire.Item) error) error {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		if err := fn(new(c[key])); err != nil {
			return err
		}
	}
	return nil
}

// Change adds a record that was written while the parts were read. Change and DropChanges are for one goroutine, which
// may run beside Part.
func (w *Writer) Change(service string, p int, it *wire.Item) error {
	if w.m.service(service) == nil || p < 0 || p >= w.m.Partitions {
		return fmt.Errorf("a change of partition %d of service %.80q, which is not backed up: %w", p, service, wire.ErrBlocks)
	}
	return w.changes.Append(changesName(service, p), wire.AppendItem(nil, it))
}

// DropChanges forgets the changes of a partition, whose part must then be read again.
func (w *Writer) DropChanges(service string, p int) {
	_ = w.changes.Delete(w.ctx, changesName(service, p)) // it does not fail
}

// writeChanges stores the changes of a service.
func (w *Writer) writeChanges(s *Service) error {
	for p := range w.m.Partitions {
		set := changeSet{}
		err := w.changes.Items(changesName(s.Name, p), func(it wire.Item) error {
			set.add(it)
			return nil
		})
		if err != nil {
			return err
		}
		if len(set) == 0 {
			continue
		}
		counts := Part{Partition: p}
		err = w.create(changesName(s.Name, p), store.Compressed(func(out io.Writer) error {
			counts = Part{Partition: p}
			blocks := wire.NewBlockWriter(out)
			err := set.each(func(it *wire.Item) error {
				counts.addChange(it)
				if stampTime(it.Stamp).After(w.m.Newest) {
					w.m.Newest = stampTime(it.Stamp)
				}
				return blocks.Item(it)
			})
			return errors.Join(err, blocks.End())
		}))
		if err != nil {
			return err
		}
		s.Changes = append(s.Changes, counts)
		w.m.Format = NewestFormat
	}
	return nil
}

func (p *Part) addChange(it *wire.Item) {
	p.Records++
	p.Bytes += int64(len(it.Key) + len(it.Value))
}

// changes returns those that s has of a partition, and checks them against the manifest.
func (s *Set) changes(service string, p int) (changeSet, error) {
	sv := s.service(service)
	if sv == nil {
		return nil, nil
	}
	i := slices.IndexFunc(sv.Changes, func(part Part) bool { return part.Partition == p })
	if i < 0 {
		return nil, nil
	}
	set, got := changeSet{}, Part{Partition: p}
	_, err := s.items(changesName(service, p), func(it *wire.Item) error {
		got.addChange(it)
		set.add(wire.Item{Key: bytes.Clone(it.Key), Stamp: it.Stamp, Deleted: it.Deleted, Value: bytes.Clone(it.Value)})
		return nil
	})
	if err == nil && got != sv.Changes[i] {
		err = damaged("%s does not hold the records that it should", changesName(service, p))
	}
	return set, err
}

// Records hands over the records of a partition as they were when the newest backup was made. They come in rows, each
// in key order: those of one backup, those of the one before, and last the changes. begin is called before each row.
// An item is valid only during the call.
func (c Chain) Records(service string, p int, begin func() error, emit func(*wire.Item) error) error {
	changes, err := c.Newest().changes(service, p)
	if err != nil {
		return err
	}
	err = c.parts(service, p, begin, func(it *wire.Item) error {
		if changes.replaces(it) {
			return nil
		}
		return emit(it)
	})
	if err != nil || len(changes) == 0 {
		return err
	}
	if err := begin(); err != nil {
		return err
	}
	return changes.each(func(it *wire.Item) error {
		if it.Deleted {
			return nil
		}
		return emit(it)
	})
}
