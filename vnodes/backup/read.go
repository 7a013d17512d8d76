package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"runtime"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// read passes the content of one of the compressed files to read.
func (s *Set) read(name string, read func(io.Reader) error) error {
	f, err := s.folder.Open(s.ctx, name)
	if err != nil {
		return damaged("%w", err)
	}
	defer f.Close()
	return s.zstd.Read(f, func(r io.Reader) error { return read(reader{name, r}) })
}

// reader reads a compressed file. What does not decompress is damaged.
type reader struct {
	name string
	from io.Reader
}

func (r reader) Read(b []byte) (int, error) {
	n, err := r.from.Read(b)
	if err != nil && err != io.EOF {
		err = damaged("%s: %w", r.name, err)
	}
	return n, err
}

// trees are the hash trees of a service's partitions as of this backup.
func (s *Set) trees(service string) ([]storage.Tree, error) {
	name := service + "/" + treesName
	if err := s.verifySum(name); err != nil {
		return nil, err
	}
	trees := make([]storage.Tree, s.Partitions)
	return trees, s.read(name, func(f io.Reader) error {
		b := make([]byte, storage.TreeSize)
		for i := range trees {
			if _, err := io.ReadFull(f, b); err != nil {
				return damaged("%s: %w", name, err)
			}
			trees[i], _ = storage.ParseTree(b)
		}
		if n, _ := io.ReadFull(f, b); n > 0 {
			return damaged("%s has more than %d partitions", name, s.Partitions)
		}
		return nil
	})
}

// part reads what s itself has of a partition, and returns in which leaves that lies.
func (s *Set) part(service string, p int, emit func(*wire.Item) error) (storage.Leaves, error) {
	return s.items(partName(service, p), emit)
}

// items reads a file of records, and returns its set of leaves if it has one.
func (s *Set) items(name string, emit func(*wire.Item) error) (leaves storage.Leaves, err error) {
	other := func(kind wire.BlockKind, body []byte) error {
		var ok bool
		leaves, ok = storage.ParseLeaves(body)
		if kind != wire.BlockLeaves || !ok {
			return wire.ErrBlocks
		}
		return nil
	}
	err = s.read(name, func(f io.Reader) error {
		for in := wire.NewBlockReader(f); ; {
			it, err := in.Item(other)
			switch {
			case err == io.EOF:
				return nil
			case errors.Is(err, wire.ErrBlocks):
				err = damaged("%s: %w", name, err)
			case err == nil:
				err = emit(&it)
			}
			if err != nil {
				return err
			}
		}
	})
	return leaves, err
}

// has reports whether s itself has something of a partition, and whether nothing of
// older backups counts beside that.
func (s *Set) has(service string, p int) (something, all bool) {
	sv := s.service(service)
	if sv == nil {
		return false, false
	}
	return slices.ContainsFunc(sv.Parts, func(part Part) bool { return part.Partition == p }), sv.Full
}

// parts is Records without the changes.
func (c Chain) parts(service string, p int, begin func() error, emit func(*wire.Item) error) error {
	var taken storage.Leaves // which newer backups have
	for _, s := range c {
		something, all := s.has(service, p)
		if something {
			if err := begin(); err != nil {
				return err
			}
			leaves, err := s.part(service, p, func(it *wire.Item) error {
				if taken.Holds(it.Key) {
					return nil
				}
				return emit(it)
			})
			if err != nil {
				return err
			}
			taken.Add(&leaves)
		}
		if all {
			return nil
		}
	}
	return nil
}

// Verify reads everything that s itself holds, and compares it with its checksums, its
// hash trees and its manifest. count is called with the bytes of each record, and ends
// it by an error; step after each partition. They are called one at a time.
func (s *Set) Verify(count func(bytes int) error, step func()) error {
	if err := inParallel(slices.Sorted(maps.Keys(s.sums)), s.verifySum); err != nil {
		return err
	}
	var reporting system.LongLock
	report := func(sizes []int, last bool) (err error) {
		reporting.Lock()
		defer reporting.Unlock()
		for i := 0; i < len(sizes) && err == nil; i++ {
			err = count(sizes[i])
		}
		if last && err == nil {
			step()
		}
		return err
	}
	for _, sv := range s.Services {
		trees, err := s.trees(sv.Name)
		if err != nil {
			return err
		}
		for p := range trees {
			if listed, full := s.has(sv.Name, p); full && !listed && trees[p] != (storage.Tree{}) {
				return damaged("%s lacks partition %d of service %s", manifestName, p, sv.Name)
			}
		}
		for _, want := range sv.Changes {
			if _, err := s.changes(sv.Name, want.Partition); err != nil {
				return err
			}
		}
		if err := inParallel(sv.Parts, func(want Part) error { return s.verifyPart(sv.Name, want, &trees[want.Partition], report) }); err != nil {
			return err
		}
	}
	return nil
}

// inParallel calls check for all items, on up to four processors.
func inParallel[T any](items []T, check func(T) error) error {
	return parallel.For(context.Background(), len(items), min(runtime.GOMAXPROCS(0), 4), func(_ context.Context, i int) error { return check(items[i]) })
}

// verifySum compares a file with its checksum.
func (s *Set) verifySum(name string) error {
	f, err := s.folder.Open(s.ctx, name)
	if err != nil {
		return damaged("%w", err)
	}
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	if err = errors.Join(err, f.Close()); err != nil {
		return damaged("%w", err)
	}
	if hex.EncodeToString(sum.Sum(nil)) != s.sums[name] {
		return damaged("checksum of %s", name)
	}
	return nil
}

// verifyPart compares a partition's records with their tree and the manifest.
func (s *Set) verifyPart(service string, want Part, tree *storage.Tree, report func(sizes []int, last bool) error) error {
	got := Part{Partition: want.Partition}
	sizes := make([]int, 0, 256)
	var own, wanted storage.Tree
	leaves, err := s.part(service, want.Partition, func(it *wire.Item) error {
		sizes = append(sizes, got.add(it, &own))
		if len(sizes) < cap(sizes) {
			return nil
		}
		defer func() { sizes = sizes[:0] }()
		return report(sizes, false)
	})
	if err != nil {
		return err
	}
	wanted.Take(tree, &leaves)
	if got != want || own != wanted {
		return damaged("%s does not hold the records that it should", partName(service, want.Partition))
	}
	return report(sizes, true)
}
