package bolt

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"log"
	"slices"
	"sync/atomic"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// updateReads is how many pages an update reads at a time if it is in a hurry. They may not be in memory.
const updateReads = 16

// UpdateRecords is Update for an fn that swaps the records under keys, which ascend, and sets the state and the tree.
// It first checks the pages that this reads; if hurried, on several goroutines.
func (f *File) UpdateRecords(keys [][]byte, hurried bool, fn func(tx *Tx) error) error {
	if err := f.View(func(r *Reader) error { return (&pathChecker{r: r}).meta() }); err != nil { // also begins the transaction that the readers share
		return err
	}
	each := len(keys) + 1
	if hurried {
		each = len(keys)/updateReads + 1
	}
	var readers errgroup.Group
	for some := range slices.Chunk(keys, each) {
		readers.Go(func() error {
			return f.View(func(r *Reader) error { return (&pathChecker{r: r}).records(some) })
		})
	}
	if err := readers.Wait(); err != nil {
		return err
	}
	return f.Update(fn)
}

// pathChecker checks the pages that bbolt will read for an update. bbolt trusts them: it would
// follow a cycle until the stack overflows, and copy as many bytes as a damaged length says.
type pathChecker struct {
	r       *Reader
	checked [maxDepth]uint64 // the page last checked at each depth; keys in order share most
}

// meta checks the paths to the records bucket and to what an update writes besides records.
func (c *pathChecker) meta() error {
	p := &c.r.pages
	p.loader.load(0, 2*p.pageSize) // the meta pages
	top, err := p.node(p.root)
	if err != nil {
		return err
	}
	meta, err := p.topBucket(Meta)
	if err != nil {
		return err
	}
	return cmp.Or(
		c.path(top, []byte(Records), nil), c.path(top, []byte(Meta), nil),
		c.path(meta, []byte(StateKey), nil), c.path(meta, []byte(TreeKey), nil),
	)
}

// records checks the paths to some records. It also loads their leaves, where bbolt would wait in page faults.
func (c *pathChecker) records(keys [][]byte) error {
	buf := pageBuffers.Get().(*pageBuffer)
	defer pageBuffers.Put(buf)
	buf.forget() // a page may have been damaged since a lookup read it
	var y system.Yielder
	for _, key := range keys {
		var loaded *node
		if c.r.points != nil {
			if leaf, _, err := c.r.points.leaf(key[:min(len(key), KeySegment)], buf, true); err == nil {
				loaded = &leaf
			}
		}
		if err := c.path(c.r.pages.records, key, loaded); err != nil {
			return err
		}
		y.After(int(c.r.pages.pageSize))
	}
	return nil
}

// path checks the pages from n to key, through the nested buckets of a long one. loaded, if not
// nil, is a copy of a page that may be among them.
func (c *pathChecker) path(n node, key []byte, loaded *node) (err error) {
	c.r.pages.loadHead(&n)
	for depth := range maxDepth {
		segment := key[:min(len(key), KeySegment)]
		nests := len(segment) == KeySegment
		if nests || n.id == 0 || n.id != c.checked[depth] {
			// A leaf that is out of order misleads to no other page, unless it leads to a bucket.
			if err := n.checkElements(!n.leaf || nests); err != nil {
				return err
			}
			c.checked[depth] = n.id
		}
		if n.leaf {
			i, found := n.search(segment)
			if !found || !nests {
				return nil
			}
			value, _ := n.value(i)
			n, err = c.r.pages.bucket(value)
			key = append([]byte{0}, key[KeySegment:]...)
		} else if id := n.child(n.childFor(segment)); loaded != nil && id == loaded.id {
			n = *loaded
		} else {
			n, err = c.r.pages.node(id)
		}
		if err != nil {
			return err
		}
	}
	return Corrupt("page %d lies too deep", n.id)
}

// checkElements checks that all keys and values lie within the page and, if sorted, that the keys ascend.
func (n *node) checkElements(sorted bool) error {
	var previous []byte
	for i := range n.n {
		key := n.key(i)
		inside := len(key) > 0
		if inside && n.leaf {
			at, size, _ := n.valueSpan(i)
			inside = n.contains(at, size)
		}
		if !inside {
			return Corrupt("element %d of page %d is out of bounds", i, n.id)
		}
		if sorted && bytes.Compare(previous, key) >= 0 {
			return Corrupt("element %d of page %d is out of order", i, n.id)
		}
		previous = key
	}
	return nil
}

// ErrUnmapped is returned by a File that is [File.Unmapped].
var ErrUnmapped = bolterrors.ErrInvalidMapping

// commit commits tx, or rolls it back.
func (f *File) commit(tx *bbolt.Tx) error {
	var err error
	if f.index != nil {
		err = f.guard.commit(tx)
	} else {
		err = tx.Commit() // the journal is small, and must not lose free pages on a full disk
	}
	if err == nil {
		return nil
	}
	probe, unusable := f.db.Begin(false)
	if unusable == nil {
		_ = probe.Rollback()
	}
	if errors.Is(unusable, ErrUnmapped) {
		f.unmapped.Store(true)
		err = &fs.PathError{Op: "mmap", Path: f.file.Name(), Err: system.RecoverErrno(err)}
	}
	return system.RecoverErrno(err)
}

// commitGuard keeps bbolt from rolling back a commit that has failed. To find its free pages again
// it would read the whole file, on a goroutine where damage ends the process. It logs each failure
// first, and has no other hook there; so the guard is its logger, and unwinds the commit from that
// call. The free pages that the commit has taken stay unused until the file is rewritten.
type commitGuard struct {
	bbolt.DefaultLogger
	committing atomic.Bool
}

// commitFailure is what a commitGuard panics with.
type commitFailure struct{ err error }

func newCommitGuard() *commitGuard {
	return &commitGuard{DefaultLogger: bbolt.DefaultLogger{Logger: log.New(io.Discard, "", 0)}}
}

func (g *commitGuard) commit(tx *bbolt.Tx) (err error) {
	defer func() {
		g.committing.Store(false)
		switch p := recover().(type) {
		case nil:
		case commitFailure:
			err = p.err
			_ = tx.Rollback() // in memory only; it fails if bbolt has ended tx already
		default:
			panic(p)
		}
	}()
	g.committing.Store(true)
	return tx.Commit()
}

// Errorf implements bbolt.Logger.
func (g *commitGuard) Errorf(_ string, args ...any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok && g.committing.Swap(false) {
			panic(commitFailure{err})
		}
	}
}
