package backup

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// open opens one of the compressed files.
func (s *Set) open(name string) (*reader, error) {
	f, err := s.folder.Open(s.ctx, name)
	if err != nil {
		return nil, damaged("%w", err)
	}
	r, reused := s.readers.Get().(*reader)
	if !reused {
		r = &reader{in: bufio.NewReaderSize(nil, 256<<10), idle: s.readers}
		r.z, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	}
	if r.name, r.f = name, f; err == nil {
		r.in.Reset(f)
		err = r.z.Reset(r.in)
	}
	if err != nil {
		return nil, errors.Join(damaged("%s: %w", name, err), f.Close())
	}
	return r, nil
}

// reader reads one of the compressed files. It is reused, since its window takes megabytes.
type reader struct {
	name string
	f    io.Closer
	in   *bufio.Reader
	z    *zstd.Decoder // has no goroutine
	idle *sync.Pool
}

// Read implements io.Reader: what does not decompress is damaged.
func (r *reader) Read(b []byte) (int, error) {
	n, err := r.z.Read(b)
	if err != nil && err != io.EOF {
		err = damaged("%s: %w", r.name, err)
	}
	return n, err
}

func (r *reader) close() {
	_ = r.f.Close() // only read
	r.idle.Put(r)
}

// trees are the hash trees of a service's partitions as of this backup.
func (s *Set) trees(service string) ([]storage.Tree, error) {
	name := service + "/" + treesName
	if err := s.verifySum(name); err != nil {
		return nil, err
	}
	f, err := s.open(name)
	if err != nil {
		return nil, err
	}
	defer f.close()
	trees := make([]storage.Tree, s.Partitions)
	b := make([]byte, storage.TreeSize)
	for i := range trees {
		if _, err := io.ReadFull(f, b); err != nil {
			return nil, damaged("%s: %w", name, err)
		}
		trees[i], _ = storage.ParseTree(b)
	}
	if n, _ := io.ReadFull(f, b); n > 0 {
		return nil, damaged("%s has more than %d partitions", name, s.Partitions)
	}
	return trees, nil
}

// part reads what s itself has of a partition, and returns in which leaves that lies.
func (s *Set) part(service string, p int, emit func(*wire.Item) error) (storage.Leaves, error) {
	return s.items(partName(service, p), emit)
}

// items reads a file of records, and returns its set of leaves if it has one.
func (s *Set) items(name string, emit func(*wire.Item) error) (leaves storage.Leaves, err error) {
	f, err := s.open(name)
	if err != nil {
		return leaves, err
	}
	defer f.close()
	in := wire.NewBlockReader(f)
	for {
		it, err := in.Item(func(kind wire.BlockKind, body []byte) error {
			var ok bool
			if leaves, ok = storage.ParseLeaves(body); kind != wire.BlockLeaves || !ok {
				return wire.ErrBlocks
			}
			return nil
		})
		switch {
		case err == io.EOF:
			return leaves, nil
		case errors.Is(err, wire.ErrBlocks):
			err = damaged("%s: %w", name, err)
		case err == nil:
			err = emit(&it)
		}
		if err != nil {
			return leaves, err
		}
	}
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

// inParallel calls check for all items, on up to four processors. It returns the error of the first that fails.
func inParallel[T any](items []T, check func(T) error) error {
	errs := make([]error, len(items))
	group, running := errgroup.WithContext(context.Background())
	group.SetLimit(min(runtime.GOMAXPROCS(0), 4))
	for i := 0; i < len(items) && running.Err() == nil; i++ {
		group.Go(func() error {
			errs[i] = check(items[i])
			return errs[i]
		})
	}
	_ = group.Wait() // errs has the same in order
	return cmp.Or(errs...)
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
	got, sizes := Part{Partition: want.Partition}, make([]int, 0, 256)
	var own, wanted storage.Tree
	leaves, err := s.part(service, want.Partition, func(it *wire.Item) error {
		if sizes = append(sizes, got.add(it, &own)); len(sizes) < cap(sizes) {
			return nil
		}
		defer func() { sizes = sizes[:0] }()
		return report(sizes, false)
	})
	if err != nil {
		return err
	}
	if wanted.Take(tree, &leaves); got != want || own != wanted {
		return damaged("%s does not hold the records that it should", partName(service, want.Partition))
	}
	return report(sizes, true)
}
