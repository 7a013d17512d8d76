package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// logPageSize is the page size of a new raft log, whatever that of the machine's memory. An existing log keeps its own.
const logPageSize = 4 << 10

// createLog creates the file of raft's log, unless it exists. If bbolt did that, a crash or a full disk could leave half
// a file, which never opens, and the file would be synced even in a simulation.
func createLog(path string) error {
	if _, err := system.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return system.ReplaceFile(path, emptyBoltFile())
}

// emptyBoltFile returns a bbolt database without buckets: two meta pages, a list of free pages and the root, both empty.
func emptyBoltFile() []byte {
	const (
		leaf, meta, freeList        = 0x02, 0x04, 0x10 // kinds of page
		magic, version              = 0xED0CDAED, 2
		freeListPage, rootPage, end = 2, 3, 4
	)
	order := binary.NativeEndian
	file := make([]byte, end*logPageSize)
	for id, kind := range []uint16{meta, meta, freeList, leaf} {
		page := file[id*logPageSize:]
		order.PutUint64(page, uint64(id))
		order.PutUint16(page[8:], kind)
		if kind != meta {
			continue
		}
		fields := page[16:]
		order.PutUint32(fields, magic)
		order.PutUint32(fields[4:], version)
		order.PutUint32(fields[8:], logPageSize)
		order.PutUint64(fields[16:], rootPage)
		order.PutUint64(fields[32:], freeListPage)
		order.PutUint64(fields[40:], end)
		order.PutUint64(fields[48:], uint64(id)) // the transaction
		checksum := fnv.New64a()
		_, _ = checksum.Write(fields[:56]) // never fails
		order.PutUint64(fields[56:], checksum.Sum64())
	}
	return file
}

// checkSnapshots refuses a single snapshot that is a symbolic link, because raft would start without it.
func checkSnapshots(raftFolder string) error {
	dir := filepath.Join(raftFolder, "snapshots")
	entries, _ := os.ReadDir(dir) // raft creates it, or reports the error
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); system.IsLink(path) {
			return fmt.Errorf("%w: raft would ignore the snapshot %s: move it back, and link %s instead", system.ErrBadLink, path, dir)
		}
	}
	return nil
}
