package bolt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// The buckets of a store's file.
const (
	Records = "records" // stored forms of records
	Meta    = "meta"    // values under the keys below
)

// The keys in Meta.
const (
	IdentityKey = "identity"
	StateKey    = "state" // begins with the number of records, u64 big endian
	TreeKey     = "tree"  // sorts last, so that startup need not read it
)

// addChecksum prefixes v with a checksum of key and v. It is for values other than records.
func addChecksum(key string, v []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, record.ChecksumSize+len(v)), record.Checksum([]byte(key), v))
	return append(b, v...)
}

// verifyChecksum undoes addChecksum. The result shares b's memory.
func verifyChecksum(key string, b []byte) ([]byte, error) {
	if len(b) < record.ChecksumSize || binary.BigEndian.Uint32(b) != record.Checksum([]byte(key), b[record.ChecksumSize:]) {
		return nil, fmt.Errorf("checksum of %q: %w", key, record.ErrCorrupt)
	}
	return b[record.ChecksumSize:], nil
}

// PeekMeta is ReadMeta for the file at path.
func PeekMeta(path, key string) (value []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return ReadMeta(f, info.Size(), key)
}

// ReadMeta returns the value under key in the meta bucket of a file of size bytes. It takes a few small reads, and no lock.
func ReadMeta(r io.ReaderAt, size int64, key string) ([]byte, error) {
	p, err := readPages(r, size)
	if err != nil {
		return nil, err
	}
	meta, err := p.topBucket(Meta)
	if err != nil {
		return nil, err
	}
	stored, err := p.lookup(meta, key)
	if err != nil {
		return nil, err
	}
	return verifyChecksum(key, stored)
}
