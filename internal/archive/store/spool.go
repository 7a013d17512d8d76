package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// SpoolMemory is how many bytes a Spool usually keeps in memory.
const SpoolMemory = 32 << 20

// Spool holds files that grow, for one process. What exceeds its memory goes into one temporary file, which has no
// name where the system allows that, and is encrypted with a key that is never stored. So a kill leaves nothing
// readable. Any goroutine may use it, also as a Store.
type Spool struct {
	Memory int // bytes that it keeps in memory

	mu       system.LongLock // guards the rest; held while the temporary file is written
	files    map[string]spooled
	inMemory int
	disk     *os.File
	size     int64 // of disk
	key      cipher.Block
}

// spooled is a file of a Spool: its extents in the temporary file, and then its tail.
type spooled struct {
	extents []extent
	tail    []byte
	size    int64
}

type extent struct{ offset, length int64 }

// Append adds b to a file, which need not exist.
func (s *Spool) Append(name string, b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil {
		s.files = make(map[string]spooled)
	}
	f := s.files[name]
	f.tail = append(f.tail, b...)
	f.size += int64(len(b))
	s.files[name] = f
	s.inMemory += len(b)
	if s.inMemory <= s.Memory {
		return nil
	}
	if err := s.spill(); err != nil {
		return fmt.Errorf("%w: %w", ErrSpool, err)
	}
	return nil
}

// spill moves all tails into the temporary file.
func (s *Spool) spill() (err error) {
	if s.disk == nil {
		if s.key, err = aes.NewCipher([]byte(rand.Text() + rand.Text())[:32]); err != nil {
			return err
		}
		if s.disk, err = os.CreateTemp("", "ringcore-"); err != nil {
			return err
		}
		_ = os.Remove(s.disk.Name()) // on Windows, Close does it
	}
	for name, f := range s.files {
		if len(f.tail) == 0 {
			continue
		}
		e := extent{s.size, int64(len(f.tail))}
		s.size += e.length // also after a failure: an offset is a nonce
		if _, err := s.disk.WriteAt(s.crypt(e, make([]byte, e.length), f.tail), e.offset); err != nil {
			return err
		}
		s.files[name] = spooled{extents: append(f.extents, e), size: f.size}
		s.inMemory -= len(f.tail)
	}
	return nil
}

// crypt encrypts or decrypts the bytes of an extent into dst.
func (s *Spool) crypt(e extent, dst, src []byte) []byte {
	var iv [aes.BlockSize]byte
	binary.BigEndian.PutUint64(iv[:], uint64(e.offset))
	cipher.NewCTR(s.key, iv[:]).XORKeyStream(dst, src)
	return dst
}

func (s *Spool) file(name string) (f spooled, exists bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, exists = s.files[name]
	return f, exists
}

func (s *Spool) read(e extent) ([]byte, error) {
	b := make([]byte, e.length)
	if _, err := s.disk.ReadAt(b, e.offset); err != nil {
		return nil, err
	}
	return s.crypt(e, b, b), nil
}

// CopyTo writes a file to w.
func (s *Spool) CopyTo(w io.Writer, name string) error {
	r, err := s.Open(context.Background(), name)
	if err == nil {
		_, err = io.Copy(w, r)
	}
	return err
}

// Items calls fn with the items of a file to which whole ones were appended. fn may keep them.
func (s *Spool) Items(name string, fn func(wire.Item) error) error {
	each := func(b []byte, err error) error {
		for err == nil && len(b) > 0 {
			var it wire.Item
			it, b, err = wire.CutItem(b)
			if err == nil {
				err = fn(it)
			}
		}
		return err
	}
	f, _ := s.file(name)
	for _, e := range f.extents { // each ends where an Append has
		if err := each(s.read(e)); err != nil {
			return err
		}
	}
	return each(f.tail, nil)
}

// Close ends the use of s.
func (s *Spool) Close() {
	if s.disk != nil {
		_ = s.disk.Close() // its content is of no further use
		_ = os.Remove(s.disk.Name())
	}
}

// URL implements Store.
func (s *Spool) URL(name string) string { return "temporary:/" + name }

// Create implements Store, for one writer of each name.
func (s *Spool) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	if _, exists := s.file(name); exists {
		return fs.ErrExist
	}
	err := cmp.Or(s.Append(name, nil), write(writerFunc(func(b []byte) (int, error) { return len(b), s.Append(name, b) })))
	if err != nil {
		_ = s.Delete(ctx, name) // it does not fail
	}
	return err
}

// Open implements Store.
func (s *Spool) Open(_ context.Context, name string) (io.ReadCloser, error) {
	f, exists := s.file(name)
	if !exists {
		return nil, fs.ErrNotExist
	}
	var piece []byte
	onDisk := readerFunc(func(b []byte) (n int, err error) {
		if len(piece) == 0 && len(f.extents) == 0 {
			return 0, io.EOF
		} else if len(piece) == 0 {
			piece, err = s.read(f.extents[0])
			f.extents = f.extents[1:]
		}
		n = copy(b, piece)
		piece = piece[n:]
		return n, err
	})
	return io.NopCloser(io.MultiReader(onDisk, bytes.NewReader(f.tail))), nil
}

// List implements Store.
func (s *Spool) List(_ context.Context, dir, after string) iter.Seq2[File, error] {
	s.mu.Lock()
	defer s.mu.Unlock()
	return listOf(s.files, dir, after, func(f spooled) int64 { return f.size })
}

// Delete implements Store. It frees only memory.
func (s *Spool) Delete(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inMemory -= len(s.files[name].tail)
	delete(s.files, name)
	return nil
}
