package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// horizonFile holds a time that the cluster's stamps have not reached, for dataplane.Clocks:
//
//	CRC-32C of the rest u32 | microseconds since 1970 u64
//
// It is overwritten in place, which takes one sync and works on a full disk. A file that is missing or damaged counts
// as no horizon. The other members have theirs, and this one is written again as soon as the node knows the time.
type horizonFile struct {
	path    string
	log     *slog.Logger
	failing bool // the last write has failed
}

const horizonSize = 12

func horizonSum(b []byte) uint32 { return crc32.Checksum(b[4:], crc32.MakeTable(crc32.Castagnoli)) }

// load returns the zero time if there is no horizon.
func (f *horizonFile) load() time.Time {
	b, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return time.Time{}
	}
	if err == nil && (len(b) != horizonSize || binary.BigEndian.Uint32(b) != horizonSum(b)) {
		err = fmt.Errorf("%s has a wrong size or checksum", f.path)
	}
	if err != nil {
		f.log.Warn("horizon of the stamps not read: the other members' is used, and the file is written again", "err", err)
		return time.Time{}
	}
	return time.UnixMicro(int64(binary.BigEndian.Uint64(b[4:])))
}

// store returns when the horizon is durable. It logs the first of several failures.
func (f *horizonFile) store(horizon time.Time) error {
	b := make([]byte, horizonSize)
	binary.BigEndian.PutUint64(b[4:], uint64(horizon.UnixMicro()))
	binary.BigEndian.PutUint32(b, horizonSum(b))
	err := f.write(b)
	if err != nil && !f.failing {
		f.log.Warn("horizon of the stamps not stored: check the disk, and set no clock back while all nodes are down", "err", err)
	}
	f.failing = err != nil
	return err
}

func (f *horizonFile) write(b []byte) error {
	if info, err := os.Stat(f.path); err != nil || info.Size() != horizonSize {
		return system.ReplaceFile(f.path, b)
	}
	file, err := os.OpenFile(f.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = file.Write(b); err == nil {
		err = system.Sync(file)
	}
	return errors.Join(err, file.Close())
}
