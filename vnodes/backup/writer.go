package backup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// abortTime is how long the removal of an unfinished backup may take.
const abortTime = time.Minute

// Writer makes a backup. It is valid, and a directory gets its name, only when everything is in it and durable.
// Part may be called from several goroutines at a time.
type Writer struct {
	ctx     context.Context // of all writes
	folder  store.Folder
	draft   *store.Draft
	known   map[string][]storage.Tree // of the base, by service; none for a service that is Full
	changes *store.Spool

	mu    sync.Mutex // of what follows; held for map operations
	m     Manifest
	sums  sums
	trees map[string][]storage.Tree // by service
	made  map[string]bool           // the files that may exist
}

// Create begins a backup of what m says, to be in dir; it builds on base, if that is not nil.
func Create(dir string, m Manifest, base Chain) (*Writer, error) {
	return CreateFolder(context.Background(), store.Dir(dir), m, base)
}

// CreateFolder is Create for any store. The backup can be written until ctx ends.
func CreateFolder(ctx context.Context, f store.Folder, m Manifest, base Chain) (*Writer, error) {
	w := &Writer{ctx: ctx, folder: f, m: m, sums: sums{}, trees: make(map[string][]storage.Tree), made: make(map[string]bool)}
	w.known = make(map[string][]storage.Tree)
	w.changes = &store.Spool{Memory: store.SpoolMemory}
	w.m.Format = 1
	w.m.ID = rand.Text()
	if err := w.m.check(); err != nil {
		return nil, fmt.Errorf("the node's description of its cluster is invalid: %w", err)
	}
	var err error
	w.draft, err = store.NewDraft(ctx, f)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s exists already: a backup makes its folder itself", f)
	} else if err != nil {
		return nil, err
	}
	if err := w.buildOn(base); err != nil {
		return nil, errors.Join(err, w.Abort())
	}
	return w, nil
}

// buildOn starts each service from what base, which may be nil, has of it.
func (w *Writer) buildOn(base Chain) (err error) {
	if base != nil {
		w.m.Base = &Base{ID: base.Newest().ID}
		if w.m.Base.Dir, err = w.folder.Rel(base.Newest().folder); err != nil {
			return err
		}
	}
	for i := range w.m.Services {
		s := &w.m.Services[i]
		s.Parts = nil
		s.Changes = nil
		s.Full = base == nil || base.Newest().service(s.Name) == nil
		if !s.Full {
			if w.known[s.Name], err = base.Newest().trees(s.Name); err != nil {
				return err
			}
		}
		w.trees[s.Name] = make([]storage.Tree, w.m.Partitions)
		copy(w.trees[s.Name], w.known[s.Name])
	}
	return nil
}

// Abort removes what has been written.
func (w *Writer) Abort() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), abortTime)
	defer cancel()
	w.changes.Close()
	return w.draft.Abort(ctx, slices.Sorted(maps.Keys(w.made)))
}

// Leftovers are folders of backups to the same directory that were broken off, this one's not counted.
func (w *Writer) Leftovers() []string { return w.draft.Leftovers() }

// Known is the hash tree of what is there of a partition from the base; nil for nothing.
func (w *Writer) Known(service string, p int) []byte {
	if w.known[service] == nil {
		return nil
	}
	return w.known[service][p].Append(nil)
}

// forget undoes Part, but for its file.
func (w *Writer) forget(s *Service, p int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s.Parts = slices.DeleteFunc(s.Parts, func(part Part) bool { return part.Partition == p })
	delete(w.sums, partName(s.Name, p))
	w.trees[s.Name][p] = storage.Tree{}
	if !s.Full {
		w.trees[s.Name][p] = w.known[s.Name][p]
	}
}

// Part writes a partition's records from a row of blocks, of which the first says in
// which leaves they lie, and calls count with each record's size. Another call replaces what it has written.
func (w *Writer) Part(service string, p int, in io.Reader, count func(bytes int)) error {
	t := partWriter{count: count}
	if service == codec.Service {
		t.needsFormat2 = func(it *wire.Item) bool { return codec.HoldsHash(it.Value) || placedByTag(it.Key, p, w.m.Partitions) }
	}
	s := w.m.service(service)
	w.forget(s, p)
	err := w.create(partName(service, p), store.Compressed(func(out io.Writer) error {
		t.to = wire.NewBlockWriter(out)
		err := t.copy(wire.NewBlockReader(in))
		if err == nil && (t.leaves.Empty() || t.part.Records == 0 && s.Full) {
			return errNothing
		}
		return err
	}))
	if errors.Is(err, errNothing) {
		return nil
	} else if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trees[service][p].Take(&t.tree, &t.leaves)
	t.part.Partition = p
	w.m.Format = max(w.m.Format, t.format)
	s.Parts = append(s.Parts, t.part)
	if t.newest.After(w.m.Newest) {
		w.m.Newest = t.newest
	}
	return nil
}

// placedByTag reports whether a record of kv is in partition p of q only because of its {tag}.
func placedByTag(record []byte, p, q int) bool {
	bucket, key, _ := codec.SplitRecordKey(record) // a malformed key has no tag
	return len(ring.HashTag(string(bucket), key)) < len(key) && int(ring.Locate(ring.HashKey(string(bucket), key), q)) != p
}

// partWriter copies one partition's blocks.
type partWriter struct {
	to     *wire.BlockWriter
	count  func(bytes int)
	leaves storage.Leaves
	tree   storage.Tree
	part   Part
	newest time.Time
	format int // that the records need; 0 for any

	needsFormat2 func(*wire.Item) bool // may be nil
}

func (t *partWriter) copy(in *wire.BlockReader) error {
	for {
		it, err := in.Item(t.other)
		if err == io.EOF {
			return t.to.End()
		}
		if err == nil {
			err = t.item(&it)
		}
		if err != nil {
			return err
		}
	}
}

// add counts a record in p and in its tree, and returns the record's size.
func (p *Part) add(it *wire.Item, tree *storage.Tree) (bytes int) {
	tree.Note(it.Key, &vnodes.Record{Stamp: it.Stamp, Value: it.Value})
	bytes = len(it.Key) + len(it.Value)
	p.Records++
	p.Bytes += int64(bytes)
	return bytes
}

func (t *partWriter) item(it *wire.Item) error {
	if it.Deleted || !t.leaves.Holds(it.Key) {
		return fmt.Errorf("a record that was not announced: %w", wire.ErrBlocks)
	}
	t.count(t.part.add(it, &t.tree))
	if t.needsFormat2 != nil && t.needsFormat2(it) {
		t.format = 2
	}
	if at := stampTime(it.Stamp); at.After(t.newest) {
		t.newest = at
	}
	return t.to.Item(it)
}

// stampTime is s on the wall clock.
func stampTime(s wire.Stamp) time.Time { return time.UnixMilli(int64(s.Time >> 16)).UTC() }

func (t *partWriter) other(kind wire.BlockKind, body []byte) error {
	switch kind {
	case wire.BlockLeaves:
		var ok bool
		t.leaves, ok = storage.ParseLeaves(body)
		if !ok || t.part.Records > 0 {
			return fmt.Errorf("a set of leaves of %d bytes: %w", len(body), wire.ErrBlocks)
		}
		return t.to.Block(kind, body)
	case wire.BlockError:
		var why struct{ Code, Detail string }
		if err := json.Unmarshal(body, &why); err != nil {
			return fmt.Errorf("an error that cannot be read: %w", wire.ErrBlocks)
		}
		return errors.New(why.Detail)
	}
	return fmt.Errorf("a block of kind %q is of another version: %w", kind, wire.ErrBlocks)
}

// Finish makes the backup whole and gives it its name.
func (w *Writer) Finish() (*Set, error) {
	defer w.changes.Close()
	for i := range w.m.Services {
		s := &w.m.Services[i]
		slices.SortFunc(s.Parts, func(a, b Part) int { return a.Partition - b.Partition })
		if err := errors.Join(w.writeTrees(s.Name), w.writeChanges(s)); err != nil {
			return nil, err
		}
	}
	if len(w.m.Lacks) > 0 {
		w.m.Format = partialFormat
	}
	w.m.Ended = time.Now().UTC()
	b, err := json.MarshalIndent(&w.m, "", "  ")
	if err != nil {
		return nil, err
	}
	if err := w.create(manifestName, content(append(b, '\n'))); err != nil {
		return nil, err
	}
	if err := w.create(sumsName, content(w.sums.encode())); err != nil {
		return nil, err
	}
	delete(w.sums, sumsName)
	if err := w.draft.Commit(); err != nil {
		return nil, err
	}
	return &Set{zstd: new(store.Decompressor), Dir: w.folder.String(), Manifest: w.m, sums: w.sums, folder: w.folder, ctx: w.ctx}, nil
}

func (w *Writer) writeTrees(service string) error {
	return w.create(service+"/"+treesName, store.Compressed(func(out io.Writer) error {
		for i := range w.trees[service] {
			if _, err := out.Write(w.trees[service][i].Append(nil)); err != nil {
				return err
			}
		}
		return nil
	}))
}

// errNothing ends the writing of a file that the backup does not need.
var errNothing = errors.New("nothing to store")

// create makes a file and notes its checksum. It replaces what an earlier try may have left.
func (w *Writer) create(name string, write func(io.Writer) error) error {
	w.mu.Lock()
	again := w.made[name]
	w.mu.Unlock()
	if again {
		if err := w.draft.Delete(w.ctx, name); err != nil {
			return err
		}
	}
	sum := sha256.New()
	written := false
	err := w.draft.Create(w.ctx, name, func(out io.Writer) error {
		err := write(io.MultiWriter(out, sum))
		written = err == nil
		return err
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if refused := errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrPermission); written && !refused { // else it is none, or another's
		w.made[name] = true
	}
	if err == nil {
		w.sums[name] = hex.EncodeToString(sum.Sum(nil))
	}
	return err
}

func content(b []byte) func(io.Writer) error {
	return func(out io.Writer) error {
		_, err := out.Write(b)
		return err
	}
}
