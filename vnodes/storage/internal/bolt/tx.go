package bolt

import (
	"errors"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// values is what both kinds of transaction can read: the buckets other than Records.
type values struct{ tx *bbolt.Tx }

func (v values) bucket(name string) (*bbolt.Bucket, error) {
	if b := v.tx.Bucket([]byte(name)); b != nil {
		return b, nil
	}
	return nil, Corrupt("no bucket %q", name)
}

// Value returns the verified value under key, nil if there is none.
func (v values) Value(bucket, key string) ([]byte, error) {
	b, err := v.bucket(bucket)
	if err != nil {
		return nil, err
	}
	stored := b.Get([]byte(key))
	if stored == nil {
		return nil, nil
	}
	return verifyChecksum(key, stored)
}

// Values calls fn with each key and verified value of a bucket.
func (v values) Values(bucket string, fn func(key string, value []byte)) error {
	b, err := v.bucket(bucket)
	if err != nil {
		return err
	}
	return b.ForEach(func(key, stored []byte) error {
		value, err := verifyChecksum(string(key), stored)
		if err == nil {
			fn(string(key), value)
		}
		return err
	})
}

// Reader is a read transaction. It is safe for concurrent use.
type Reader struct {
	values
	pages  pager        // empty if the file has no records bucket
	points *pointReader // may be nil
}

// read sets up r.pages on the mapping data, if the file has a records bucket.
func (r *Reader) read(data []byte, index *Index) (err error) {
	if r.tx.Bucket([]byte(Records)) == nil {
		return nil
	}
	size := r.tx.DB().Info().PageSize
	r.pages = pager{
		data: data, pageSize: int64(size), count: uint64(len(data) / size), root: uint64(r.tx.Cursor().Bucket().RootPage()),
	}
	r.pages.loader = newLoader(data, index)
	r.pages.records, err = r.pages.topBucket(Records)
	return err
}

// Value returns the verified value under key, nil if there is none.
func (r *Reader) Value(bucket, key string) ([]byte, error) {
	if r.pages.loader != nil { // bbolt would wait for these pages in a fault
		if root, err := r.pages.topBucket(bucket); err == nil {
			_, _ = r.pages.lookup(root, key)
		}
	}
	return r.values.Value(bucket, key)
}

// Find calls fn with the stored form of the record under key, if there is one. That is not verified, and valid only
// during the call. Unless wait is set, Find may fail with vfs.ErrWouldBlock.
func (r *Reader) Find(key []byte, wait bool, fn func(stored []byte) error) error {
	return r.FindStart(key, wholeValue, wait, fn)
}

// FindStart is Find for an fn that seldom uses more than the first bytes of the stored form. The rest may stay on the disk.
func (r *Reader) FindStart(key []byte, first int, wait bool, fn func(stored []byte) error) error {
	var stored []byte
	found := false
	err := errUndecided
	if r.points != nil && len(key) < KeySegment {
		buf := pageBuffers.Get().(*pageBuffer)
		defer pageBuffers.Put(buf)
		stored, err = r.points.find(key, buf, wait)
		found = stored != nil
	}
	if errors.Is(err, errUndecided) {
		stored, found, err = r.pages.find(key, first)
	}
	if !found {
		return err
	}
	return fn(stored)
}

// Indexed reports whether Find reads pages from the file. Otherwise the file is small, and searched in its mapping.
func (r *Reader) Indexed() bool { return r.points != nil }

// Walk calls fn with the records whose keys are at least from, in key order, until it returns false. The stored forms
// are not verified; one that is out of bounds is passed as nil.
func (r *Reader) Walk(from []byte, fn func(key, stored []byte) bool) error {
	return r.Scan(from, record.Ascending, fn)
}

// Scan is Walk in either direction.
func (r *Reader) Scan(from []byte, d record.Direction, fn func(key, stored []byte) bool) error {
	w := walker{pages: &r.pages, direction: d, fn: fn}
	return w.tree(r.pages.records, nil, nil, from, 0)
}

// ScanFew is Scan for a caller that needs a page or two. It reads nothing ahead.
func (r *Reader) ScanFew(from []byte, d record.Direction, fn func(key, stored []byte) bool) error {
	w := walker{pages: &r.pages, direction: d, fn: fn, few: true}
	return w.tree(r.pages.records, nil, nil, from, 0)
}

// PageSize is the size of the pages that hold the records.
func (r *Reader) PageSize() int64 { return r.pages.pageSize }

// Tx is a write transaction.
type Tx struct {
	values
	records *bbolt.Bucket // nil until it is needed
}

// SetValue stores value under key, with a checksum, or deletes key if value is nil.
func (t *Tx) SetValue(bucket, key string, value []byte) error {
	b, err := t.bucket(bucket)
	switch {
	case err != nil:
		return err
	case value == nil:
		return b.Delete([]byte(key))
	}
	return b.Put([]byte(key), addChecksum(key, value))
}

// Swap puts the stored form of a record under key, and returns the one that it replaces: nil if there was none, and
// not verified. stored must not change until the commit.
//
// It uses no cursor, which would step into the next page for a key at the end of one: pathChecker has not seen that.
func (t *Tx) Swap(key, stored []byte) (old []byte, err error) {
	if t.records == nil {
		if t.records, err = t.bucket(Records); err != nil {
			return nil, err
		}
	}
	b := t.records
	for len(key) >= KeySegment {
		if b, err = b.CreateBucketIfNotExists(key[:KeySegment]); err != nil {
			return nil, misplacedBucket(err)
		}
		key = append([]byte{0}, key[KeySegment:]...)
	}
	old = b.Get(key)
	return old, misplacedBucket(b.Put(key, stored))
}

// misplacedBucket reports as damage that a record is marked as a bucket, or the reverse.
func misplacedBucket(err error) error {
	if errors.Is(err, bolterrors.ErrIncompatibleValue) {
		return Corrupt("%w", err)
	}
	return err
}
