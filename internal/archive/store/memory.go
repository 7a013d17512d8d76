package store

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"sync"
)

// Memory is a Store for tests and simulations, which can fail at any step.
type Memory struct {
	mu    sync.Mutex // guards the fields below; not held while fault runs
	files map[string][]byte
	fault func(op Op, name string) error
}

// Op is a step of a Memory's operation.
type Op string

// The steps.
const (
	OpCreate  Op = "create"  // before the file exists
	OpCreated Op = "created" // after that: a failure here is a lost reply
	OpOpen    Op = "open"
	OpList    Op = "list"
	OpDelete  Op = "delete"
)

// NewMemory returns an empty store.
func NewMemory() *Memory { return &Memory{files: make(map[string][]byte)} }

// SetFault has fault called at each step. It may sleep, and fails the operation with its error. nil ends that.
func (m *Memory) SetFault(fault func(op Op, name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fault
}

func (m *Memory) step(ctx context.Context, op Op, name string) error {
	m.mu.Lock()
	fault := m.fault
	m.mu.Unlock()
	if fault != nil && ctx.Err() == nil {
		if err := fault(op, name); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Get returns a copy of a file, without a step.
func (m *Memory) Get(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.files[name])
}

// Set replaces a file, without a step. nil deletes it.
func (m *Memory) Set(name string, b []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files[name] = b
	if b == nil {
		delete(m.files, name)
	}
}

// URL implements Store.
func (m *Memory) URL(name string) string { return "memory:/" + name }

// Create implements Store.
func (m *Memory) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	var b bytes.Buffer
	if err := write(&b); err != nil {
		return err
	}
	if err := m.step(ctx, OpCreate, name); err != nil {
		return err
	}
	m.mu.Lock()
	_, exists := m.files[name]
	if !exists {
		m.files[name] = b.Bytes()
	}
	m.mu.Unlock()
	if exists {
		return fs.ErrExist
	}
	return m.step(ctx, OpCreated, name)
}

// Open implements Store.
func (m *Memory) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := m.step(ctx, OpOpen, name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	b, ok := m.files[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// List implements Store.
func (m *Memory) List(ctx context.Context, dir, after string) iter.Seq2[File, error] {
	if err := m.step(ctx, OpList, dir); err != nil {
		return func(yield func(File, error) bool) { yield(File{}, err) }
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return listOf(m.files, dir, after, func(b []byte) int64 { return int64(len(b)) })
}

// listOf is the listing of a store that has its files in a map.
func listOf[T any](all map[string]T, dir, after string, size func(T) int64) iter.Seq2[File, error] {
	var files []File
	for name, f := range all {
		if name > after && (dir == "" || strings.HasPrefix(name, dir+"/")) {
			files = append(files, File{Name: name, Size: size(f)})
		}
	}
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Name, b.Name) })
	return func(yield func(File, error) bool) {
		for _, f := range files {
			if !yield(f, nil) {
				return
			}
		}
	}
}

// Delete implements Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	err := m.step(ctx, OpDelete, name)
	if err == nil {
		m.Set(name, nil)
	}
	return err
}
