package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
)

// The file of a segment, and of a base's part, is
//
//	a block of kind H, whose body is the Head in JSON | zstd of the source's blocks
//
// See wire.BlockWriter for blocks.
const blockHead wire.BlockKind = 'H'

// maxCached is how many bytes of a file stay in memory. A larger one is fetched for each reading.
const maxCached = 16 << 20

// file says where a segment or a base's part lies, and what its head must say.
type file struct {
	folder store.Folder
	name   string
	zstd   *store.Decompressor

	archive string
	base    string // empty for a segment
	number  uint64
}

func (f file) damaged(cause error) error {
	if store.Failed(cause) {
		return cause
	}
	if e, ok := errors.AsType[*store.Error](cause); ok {
		cause = e.Err // without the name a second time
	}
	what := "segment"
	if f.base != "" {
		what = "the base's part"
	}
	return damaged("%s %d, %s: %w", what, f.number, f.folder.At(f.name), cause)
}

// create stores h, and the compressed blocks that body writes. It fails with fs.ErrExist if the name is taken.
func (f file) create(ctx context.Context, h *Head, body func(io.Writer) error) error {
	head, err := json.Marshal(h.stored())
	if err != nil {
		return err
	}
	return f.folder.Create(ctx, f.name, func(w io.Writer) error {
		if err := wire.NewBlockWriter(w).Block(blockHead, head); err != nil {
			return err
		}
		return body(w)
	})
}

// noRecords is the body of a segment that no round has made.
var noRecords = store.Compressed(func(blocks io.Writer) error { return wire.NewBlockWriter(blocks).End() })

// open returns the head, and the rest of the file. A missing file is both ErrDamaged and fs.ErrNotExist.
func (f file) open(ctx context.Context) (*Head, io.ReadCloser, error) {
	r, err := f.folder.Open(ctx, f.name)
	if errors.Is(err, fs.ErrNotExist) {
		err = fs.ErrNotExist // in the same words for all stores
	}
	if err != nil {
		return nil, nil, f.damaged(err)
	}
	h, err := f.readHead(r)
	if err != nil {
		_ = r.Close() // only read
		return nil, nil, f.damaged(err)
	}
	return h, r, nil
}

func (f file) readHead(r io.Reader) (*Head, error) {
	kind, body, err := wire.NewBlockReader(r).Next()
	if err != nil {
		return nil, err
	}
	stored := new(storedHead)
	if kind != blockHead || json.Unmarshal(body, stored) != nil {
		return nil, errors.New("it has no head")
	}
	h := stored.head()
	switch err := h.check(); {
	case err != nil:
		return nil, err
	case h.Archive != f.archive:
		return nil, fmt.Errorf("it is of another archive, %s", h.Archive)
	case h.Number != f.number || f.base != "" && h.ID != f.base || f.base == "" && h.Cluster == "":
		return nil, errors.New("it is a copy of another file of the archive")
	}
	return h, nil
}

// Segment is a segment, or a part of a base, that has been read and checked to its end.
type Segment struct {
	Head
	file   file
	cached []byte // the file after its head; nil if that is too large
}

// fetch reads and checks the file.
func (f file) fetch(ctx context.Context) (*Segment, error) {
	h, r, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	s := &Segment{Head: *h, file: f}
	s.cached, err = io.ReadAll(io.LimitReader(r, maxCached))
	if err == nil {
		err = f.zstd.Read(io.MultiReader(bytes.NewReader(s.cached), r), s.count)
	}
	if err != nil {
		return nil, f.damaged(err)
	}
	if len(s.cached) == maxCached {
		s.cached = nil
	}
	return s, nil
}

// count checks blocks to their end, and sets Records and Bytes.
func (s *Segment) count(blocks io.Reader) error {
	s.Records = 0
	s.Bytes = 0
	for in := wire.NewBlockReader(blocks); ; {
		it, err := in.Item(nil)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		s.Records++
		s.Bytes += int64(len(it.Key) + len(it.Value))
	}
}

// Read passes the blocks to read. It may be called again. Those of a takeover are only a wire.BlockEnd.
func (s *Segment) Read(ctx context.Context, read func(blocks io.Reader) error) error {
	if s.cached != nil {
		return s.file.zstd.Read(bytes.NewReader(s.cached), read)
	}
	h, r, err := s.file.open(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	if h.ID != s.ID {
		return s.file.damaged(errors.New("it was replaced"))
	}
	return s.file.zstd.Read(r, read)
}
