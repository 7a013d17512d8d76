package bolt

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// maxSalvaged is the length of the longest value that is taken from a damaged
// file; a longer one comes from another replica.
const maxSalvaged = 16 << 20

// Found is a salvaged record.
type Found struct {
	Key    []byte
	Record vnodes.Record
}

// Salvage reads all leaf pages of a damaged file, including freed ones, and calls take with the records of each whose
// checksums match. A file that is missing has none.
func Salvage(path string, take func([]Found) error) (err error) {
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
		if found := n.salvage(); len(found) > 0 {
			if err := take(found); err != nil {
				return err
			}
		}
	}
	return nil
}

// salvagePages returns a reader for a file whose meta pages may be damaged. Without them,
// the page size is the one at which a page near the start holds its own id.
func salvagePages(r io.ReaderAt, size int64) *pager {
	sized := func(pageSize int64) *pager {
		return &pager{file: r, pageSize: pageSize, count: uint64(size / pageSize)}
	}
	if m, err := readMetaPage(r, 0); err == nil {
		return sized(m.pageSize)
	}
	for id := range uint64(256) {
		for pageSize := int64(minPageSize); pageSize <= maxPageSize; pageSize *= 2 {
			if _, err := sized(pageSize).node(id); err == nil {
				return sized(pageSize)
			}
		}
	}
	return sized(PageSize())
}

// salvage returns the records of a leaf whose checksums match.
func (n *node) salvage() (found []Found) {
	for i := range min(n.n, n.capacity()) {
		_, keySize := n.keySpan(i)
		at, size, nested := n.valueSpan(i)
		if nested || keySize == 0 || keySize > KeySegment || size > maxSalvaged {
			continue
		}
		key := n.key(i)
		if k := string(key); k == IdentityKey || k == StateKey || k == TreeKey {
			continue // meta values have the same kind of checksum as records
		}
		if r, err := record.Parse(key, n.bytes(at, size)); err == nil {
			found = append(found, Found{key, r})
		}
	}
	return found
}
