package rounds

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The kinds of blocks, besides those of package wire. Their bodies are JSON.
const (
	blockHead  wire.BlockKind = 'H'
	blockPart  wire.BlockKind = 'P'
	blockRound wire.BlockKind = 'R'
)

// Writer writes a stream. It belongs to one goroutine.
type Writer struct {
	out    *wire.BlockWriter
	part   Part
	key    []byte
	counts Round
}

// NewWriter begins a stream.
func NewWriter(to io.Writer, h *Head) (*Writer, error) {
	w := &Writer{out: wire.NewBlockWriter(to)}
	return w, w.block(blockHead, h)
}

func (w *Writer) block(kind wire.BlockKind, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.out.Block(kind, body)
}

// Item adds a record. One that is out of order begins a new part.
func (w *Writer) Item(service string, partition int, it *wire.Item) error {
	if part := (Part{service, partition}); part != w.part || bytes.Compare(it.Key, w.key) <= 0 {
		if err := w.block(blockPart, part); err != nil {
			return err
		}
		w.part = part
	}
	w.key = append(w.key[:0], it.Key...)
	w.counts.count(it)
	return w.out.Item(it)
}

func (r *Round) count(it *wire.Item) {
	r.Records++
	r.Bytes += int64(len(it.Key) + len(it.Value))
	r.Newest = max(r.Newest, it.Stamp.Time)
}

// KeepAlive writes the items so far and a block that says nothing new.
func (w *Writer) KeepAlive() error { return w.block(blockPart, w.part) }

// Records is the number of items so far.
func (w *Writer) Records() int64 { return w.counts.Records }

// End fills in r's counts, and ends the stream with it.
func (w *Writer) End(r *Round) error {
	r.Records = w.counts.Records
	r.Bytes = w.counts.Bytes
	r.Newest = w.counts.Newest
	if err := w.block(blockRound, r); err != nil {
		return err
	}
	return w.out.End()
}

// Read reads a stream to its end. It calls head once, and then item with each record, which is valid during the call.
// Both may be nil. The error wraps wire.ErrBlocks if the stream is damaged or truncated, and is a *wire.Error if the
// cluster has ended it.
func Read(r io.Reader, head func(*Head) error, item func(service string, partition int, it *wire.Item) error) (Round, error) {
	x := reader{onHead: head}
	var it wire.Item
	var err error
	for in, other := wire.NewBlockReader(r), x.other; ; {
		it, err = in.Item(other)
		switch {
		case err == io.EOF && x.round != nil:
			return *x.round, nil
		case err == io.EOF, err == nil && (x.part.Service == "" || x.round != nil):
			err = fmt.Errorf("the blocks of a round are out of order: %w", wire.ErrBlocks)
		case err == nil && item != nil:
			err = item(x.part.Service, x.part.Partition, &it)
		}
		if err != nil {
			return Round{}, err
		}
	}
}

type reader struct {
	onHead func(*Head) error
	head   *Head
	part   Part
	round  *Round
}

// other takes a block without items.
func (x *reader) other(kind wire.BlockKind, body []byte) error {
	ok := false
	switch {
	case kind == wire.BlockError:
		var why struct{ Code, Detail string }
		if json.Unmarshal(body, &why) == nil {
			return &wire.Error{Code: wire.CodeNamed(why.Code), Message: why.Detail}
		}
	case kind == blockHead && x.head == nil:
		x.head = new(Head)
		ok = json.Unmarshal(body, x.head) == nil && ring.ValidPartitions(x.head.Partitions)
		if ok && x.onHead != nil {
			return x.onHead(x.head)
		}
	case x.head == nil || x.round != nil:
	case kind == blockPart:
		x.part = Part{}
		ok = json.Unmarshal(body, &x.part) == nil && x.part.Partition >= 0 && x.part.Partition < x.head.Partitions
	case kind == blockRound:
		x.round = new(Round)
		ok = json.Unmarshal(body, x.round) == nil
	}
	if !ok {
		return fmt.Errorf("a block of kind %q is malformed, out of place or of a newer version: %w", kind, wire.ErrBlocks)
	}
	return nil
}
