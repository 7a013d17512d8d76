package backupclient

import (
	"bufio"
	"bytes"
	"io"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A node may answer an incremental backup with no leaves, followed by the records that were written since the base's
// hash tree. They become changes of the backup, whose tree stays that of the base. So the next backup gets them again.

// recentChanges keeps those records until the backup ends, because a partition that is read again replaces them.
type recentChanges struct {
	mu    sync.Mutex
	items map[rounds.Part][]wire.Item
}

func newRecentChanges() *recentChanges {
	return &recentChanges{items: make(map[rounds.Part][]wire.Item)}
}

// take reads the changes, if answer has any. It returns what is left for Writer.Part.
func (r *recentChanges) take(part rounds.Part, answer io.Reader, count func(bytes int)) (io.Reader, error) {
	r.set(part, nil)
	var nothing bytes.Buffer
	blocks := wire.NewBlockWriter(&nothing)
	if err := blocks.Block(wire.BlockLeaves, new(storage.Leaves)[:]); err != nil {
		return nil, err
	}
	in := bufio.NewReader(answer)
	first, err := in.Peek(nothing.Len())
	if err != nil && err != io.EOF {
		return nil, err
	}
	if !bytes.Equal(first, nothing.Bytes()) {
		return in, nil
	}
	_, _ = in.Discard(len(first)) // it is buffered
	items, err := readItems(wire.NewBlockReader(in), count)
	if err != nil {
		return nil, err
	}
	r.set(part, items)
	return &nothing, blocks.End()
}

func readItems(in *wire.BlockReader, count func(bytes int)) (items []wire.Item, _ error) {
	for {
		it, err := in.Item(nil)
		if err == io.EOF {
			return items, nil
		}
		if err != nil {
			return nil, err
		}
		it.Key = bytes.Clone(it.Key)
		it.Value = bytes.Clone(it.Value)
		items = append(items, it)
		count(len(it.Key) + len(it.Value))
	}
}

func (r *recentChanges) set(part rounds.Part, items []wire.Item) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items[part] = items
}

// addTo stores the changes, once all partitions are read.
func (r *recentChanges) addTo(w *backup.Writer) error {
	for part, items := range r.items {
		for i := range items {
			if err := w.Change(part.Service, part.Partition, &items[i]); err != nil {
				return err
			}
		}
	}
	return nil
}
