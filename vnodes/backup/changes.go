package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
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

// maxUnspooled is how many bytes of changes a Writer keeps in memory.
const maxUnspooled = 32 << 20

// spool holds the changes of a backup until it is finished, beyond maxUnspooled in a temporary file.
type spool struct {
	parts    map[partID]*spooled
	inMemory int
	limit    int
	file     *os.File
	size     int64 // of the file
}

type partID struct {
	service   string
	partition int
}

// spooled is the items of one partition: those in the file, and then those in memory.
type spooled struct {
	extents [][2]int64 // offset and length
	items   []byte
}

// Change adds a record that was written while the parts were read. Change and DropChanges are for one goroutine, which
// may run beside Part.
func (w *Writer) Change(service string, p int, it *wire.Item) error {
	if w.m.service(service) == nil || p < 0 || p >= w.m.Partitions {
		return fmt.Errorf("a change of partition %d of service %.80q, which is not backed up: %w", p, service, wire.ErrBlocks)
	}
	s, id := &w.changes, partID{service, p}
	if s.parts[id] == nil {
		s.parts[id] = new(spooled)
	}
	part := s.parts[id]
	s.inMemory -= len(part.items)
	part.items = wire.AppendItem(part.items, it)
	if s.inMemory += len(part.items); s.inMemory <= s.limit {
		return nil
	}
	if err := s.spill(); err != nil {
		return fmt.Errorf("keep what is written during the backup in the temporary directory, which TMPDIR names: %w", err)
	}
	return nil
}

// DropChanges forgets the changes of a partition, whose part must then be read again.
func (w *Writer) DropChanges(service string, p int) {
	if part := w.changes.parts[partID{service, p}]; part != nil {
		w.changes.inMemory -= len(part.items)
		*part = spooled{}
	}
}

func (s *spool) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "ringcore-changes-"); err != nil {
			return err
		}
		_ = os.Remove(s.file.Name()) // so that a kill leaves nothing; on Windows, close does it
	}
	for _, part := range s.parts {
		if len(part.items) == 0 {
			continue
		}
		if _, err := s.file.WriteAt(part.items, s.size); err != nil {
			return err
		}
		n := int64(len(part.items))
		part.extents, part.items = append(part.extents, [2]int64{s.size, n}), nil
		s.size, s.inMemory = s.size+n, s.inMemory-int(n)
	}
	return nil
}

// read returns the changes of one partition.
func (s *spool) read(part *spooled) (changeSet, error) {
	set := changeSet{}
	add := func(items []byte) (err error) {
		for len(items) > 0 && err == nil {
			var it wire.Item
			it, items, err = wire.CutItem(items)
			set.add(it)
		}
		return err
	}
	for _, extent := range part.extents {
		items := make([]byte, extent[1])
		if _, err := s.file.ReadAt(items, extent[0]); err != nil {
			return nil, err
		}
		if err := add(items); err != nil {
			return nil, err
		}
	}
	return set, add(part.items)
}

func (s *spool) close() {
	if s.file != nil {
		_ = s.file.Close() // its content is of no further use
		_ = os.Remove(s.file.Name())
		s.file = nil
	}
}

// writeChanges stores the changes of a service.
func (w *Writer) writeChanges(s *Service) error {
	for p := range w.m.Partitions {
		part := w.changes.parts[partID{s.Name, p}]
		if part == nil {
			continue
		}
		set, err := w.changes.read(part)
		if err != nil {
			return err
		}
		if len(set) == 0 {
			continue
		}
		counts := Part{Partition: p}
		err = w.create(changesName(s.Name, p), compressed(func(out io.Writer) error {
			counts = Part{Partition: p}
			blocks := wire.NewBlockWriter(out)
			err := set.each(func(it *wire.Item) error {
				if counts.addChange(it); stampTime(it.Stamp).After(w.m.Newest) {
					w.m.Newest = stampTime(it.Stamp)
				}
				return blocks.Item(it)
			})
			return errors.Join(err, blocks.End())
		}))
		if err != nil {
			return err
		}
		s.Changes, w.m.Format = append(s.Changes, counts), NewestFormat
	}
	return nil
}

func (p *Part) addChange(it *wire.Item) {
	p.Records, p.Bytes = p.Records+1, p.Bytes+int64(len(it.Key)+len(it.Value))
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
