package storage

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// maxSalvaged is the length of the longest value that is taken from a damaged
// file; a longer one comes from another replica.
const maxSalvaged = 16 << 20

// Salvage calls take with the records of a quarantined store whose checksums match, from its file
// and from the log. They come in no order and include old versions, so the caller must merge
// them. The file's records with keys of 16 KiB or more are not found.
func (d *Disk) Salvage(a *Quarantined, take func([]Write) error) error {
	err := salvageFile(a.path, take)
	if err != nil || a.file == 0 {
		return err
	}
	return d.log.Scan(a.file, a.from, func(_ wal.Position, payload []byte) error {
		if writes, err := ParseWrites(payload); err == nil {
			return take(writes)
		}
		return nil
	})
}

// salvageFile reads all leaf pages, including freed ones.
func salvageFile(path string, take func([]Write) error) (err error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	p := salvagePages(f, info.Size())
	for id := range p.count {
		n, err := p.page(id)
		if err != nil || !n.leaf {
			continue // a bad sector costs only its page
		}
		if writes := n.salvage(); len(writes) > 0 {
			if err := take(writes); err != nil {
				return err
			}
		}
	}
	return nil
}

// salvagePages returns a reader for a file whose meta pages may be damaged. Without them,
// the page size is the one at which a page near the start holds its own id.
func salvagePages(r io.ReaderAt, size int64) *boltPages {
	sized := func(pageSize int64) *boltPages {
		return &boltPages{file: r, pageSize: pageSize, count: uint64(size / pageSize)}
	}
	if m, err := readBoltMeta(r, 0); err == nil {
		return sized(m.pageSize)
	}
	for id := range uint64(256) {
		for pageSize := int64(minPageSize); pageSize <= maxPageSize; pageSize *= 2 {
			if _, err := sized(pageSize).node(id); err == nil {
				return sized(pageSize)
			}
		}
	}
	return sized(defaultPageSize())
}

// salvage returns the records of a leaf whose checksums match.
func (n *boltNode) salvage() (writes []Write) {
	for i := range min(n.n, n.capacity()) {
		_, keySize := n.keySpan(i)
		at, size, nested := n.valueSpan(i)
		if nested || keySize == 0 || keySize > keySegment || size > maxSalvaged {
			continue
		}
		key := n.key(i)
		if k := string(key); k == identityKey || k == stateKey || k == treeKey {
			continue // meta values have the same kind of checksum as records
		}
		if r, err := parseRecord(key, n.bytes(at, size)); err == nil {
			writes = append(writes, Write{Key: key, Record: r})
		}
	}
	return writes
}
