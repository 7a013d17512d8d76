package store

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// Folder is a path in a store. Its methods are those of Store, with names relative to that path. They return the
// store's errors as *Error.
type Folder struct {
	Store Store
	Path  string
	Key   Key // nil if the files are not encrypted
	// Uniform says that a file has been read here. So one that is encrypted although Key is nil, or the reverse, is corrupt.
	Uniform bool
}

// Key encrypts and decrypts files in the age format.
type Key interface {
	Encrypt(io.Writer) (io.WriteCloser, error)
	// Decrypt fails with ErrKey if the file is for another key.
	Decrypt(io.Reader) (io.Reader, error)
}

// ageMagic begins every encrypted file.
const ageMagic = "age-encryption.org/"

func (f Folder) String() string { return f.Store.URL(f.Path) }

// At returns the folder at a path relative to f.
func (f Folder) At(rel string) Folder {
	f.Path = f.join(rel)
	return f
}

func (f Folder) join(name string) string {
	name = path.Join(f.Path, name)
	if name != "." {
		return name
	}
	return ""
}

func (f Folder) failed(op, name string, err error) error {
	if _, wrapped := errors.AsType[*Error](err); err == nil || wrapped {
		return err
	}
	return &Error{Op: op, URL: f.At(name).String(), Err: err}
}

// Create makes a file; see Store.
func (f Folder) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	var own error
	err := f.Store.Create(ctx, f.join(name), func(w io.Writer) error {
		own = f.encrypt(writerFunc(func(b []byte) (int, error) {
			n, err := w.Write(b)
			return n, f.failed("write", name, err)
		}), write)
		return own
	})
	if own != nil {
		return own
	}
	return f.failed("write", name, err)
}

func (f Folder) encrypt(w io.Writer, write func(io.Writer) error) error {
	if f.Key == nil {
		return write(w)
	}
	plain, err := f.Key.Encrypt(w)
	if err != nil {
		return err
	}
	if err := write(plain); err != nil {
		return err
	}
	return plain.Close()
}

// WriteFile makes a file that holds b.
func (f Folder) WriteFile(ctx context.Context, name string, b []byte) error {
	return f.Create(ctx, name, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// Open reads a file; see Store.
func (f Folder) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	file, err := f.Store.Open(ctx, f.join(name))
	if err != nil {
		return nil, f.failed("read", name, err)
	}
	plain, err := f.decrypt(name, bufio.NewReaderSize(f.reader(name, file, nil), 32<<10))
	if err != nil {
		_ = file.Close() // only read
		return nil, f.failed("read", name, err)
	}
	return struct {
		io.Reader
		io.Closer
	}{plain, file}, nil
}

// reader returns the errors of r as *Error. Those that are none yet get the cause, if it is not nil.
func (f Folder) reader(name string, r io.Reader, cause error) io.Reader {
	return readerFunc(func(b []byte) (int, error) {
		n, err := r.Read(b)
		if err != nil && err != io.EOF {
			err = f.failed("read", name, because(cause, err))
		}
		return n, err
	})
}

func because(cause, err error) error {
	if _, wrapped := errors.AsType[*Error](err); wrapped || cause == nil {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

func (f Folder) decrypt(name string, in *bufio.Reader) (io.Reader, error) {
	head, err := in.Peek(len(ageMagic))
	switch encrypted := string(head) == ageMagic; {
	case err != nil && err != io.EOF:
		return nil, err
	case f.Uniform && encrypted != (f.Key != nil):
		return nil, fmt.Errorf("%w: it is not encrypted as the others are", ErrCorrupt)
	case encrypted && f.Key == nil:
		return nil, fmt.Errorf("%w: the file is encrypted, and no key was given", ErrKey)
	case !encrypted && f.Key != nil:
		return nil, fmt.Errorf("%w: a key was given, and the file is not encrypted", ErrKey)
	case !encrypted:
		return in, nil
	}
	plain, err := f.Key.Decrypt(in)
	if err != nil && !errors.Is(err, ErrKey) {
		err = because(ErrCorrupt, err)
	}
	return f.reader(name, plain, ErrCorrupt), err
}

// ReadFile returns a file of at most limit bytes.
func (f Folder) ReadFile(ctx context.Context, name string, limit int) ([]byte, error) {
	r, err := f.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(b) > limit {
		return nil, f.failed("read", name, fmt.Errorf("%w: it is longer than %d bytes", ErrCorrupt, limit))
	}
	return b, err
}

// List yields the files below f whose names sort after the name after, in order.
func (f Folder) List(ctx context.Context, after string) iter.Seq2[File, error] {
	if after != "" {
		after = f.join(after)
	}
	return func(yield func(File, error) bool) {
		for file, err := range f.Store.List(ctx, f.Path, after) {
			file.Name = strings.TrimPrefix(file.Name, f.Path+"/")
			ended := err != nil && !errors.Is(err, system.ErrBadLink)
			if !yield(file, f.failed("list", "", err)) || ended {
				return
			}
		}
	}
}

// Subfolders returns the names of the folders directly below f, in order. Some may be empty.
func (f Folder) Subfolders(ctx context.Context) ([]string, error) {
	if tree, ok := f.Store.(Tree); ok {
		names, err := tree.Subfolders(ctx, f.Path)
		slices.Sort(names)
		return names, f.failed("list", "", err)
	}
	names := make(map[string]bool)
	for file, err := range f.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		if name, _, inFolder := strings.Cut(file.Name, "/"); inFolder {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// Empty reports whether there is no file below f.
func (f Folder) Empty(ctx context.Context) (bool, error) {
	for _, err := range f.List(ctx, "") {
		return false, err
	}
	return true, nil
}

// Delete removes a file, if it exists.
func (f Folder) Delete(ctx context.Context, name string) error {
	return f.failed("delete", name, f.Store.Delete(ctx, f.join(name)))
}

// Failed reports whether err is a failure to reach or decrypt a file. A missing or corrupt file is none.
func Failed(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrCorrupt)
}

// Damage returns a function that formats an error of the kind damaged, unless its cause is a store that has Failed.
func Damage(damaged error) func(format string, args ...any) error {
	return func(format string, args ...any) error {
		err := fmt.Errorf(format, args...)
		if Failed(err) {
			return err
		}
		return fmt.Errorf("%w: %w", damaged, err)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
