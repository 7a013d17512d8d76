package base

import (
	"sync"
	"time"
)

// rereadEvery is how often a command that runs for long reads its credentials again.
const rereadEvery = time.Second

// renewed is a value that comes from files, which may be replaced while a command runs.
type renewed[T any] struct {
	read func() (T, error)

	mu     sync.Mutex // held while the files are read
	value  T
	readAt time.Time
}

func newRenewed[T any](first T, read func() (T, error)) *renewed[T] {
	return &renewed[T]{read: read, value: first, readAt: time.Now()}
}

// get returns the last value that could be read: files are missing or empty for a moment while they are replaced.
func (r *renewed[T]) get() T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.readAt) >= rereadEvery {
		r.readAt = time.Now()
		if value, err := r.read(); err == nil {
			r.value = value
		}
	}
	return r.value
}

// currentToken is Token, or what its file holds by now.
func (c *APIClient) currentToken() string {
	if c.renewedToken == nil {
		return c.Token
	}
	return c.renewedToken.get()
}
