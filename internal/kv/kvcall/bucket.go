package kvcall

import (
	"bytes"

	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// EachValue calls emit with the values that an item of a listing holds, newest first.
func EachValue(listed []byte, emit func(value []byte) error) error {
	values, err := codec.ListedValues(listed)
	for i := 0; i < len(values) && err == nil; i++ {
		err = emit(values[i].Display())
	}
	return err
}

const (
	clearAtOnce    = 256 // deletes under way; keys are listed by partition, so they share few log entries
	clearMaxFailed = 100 // failed keys that are named; the others are counted
)

// Clearer deletes the keys of a listing in batches, and counts the results.
type Clearer struct {
	// Delete deletes keys blindly, and reports the result of each before it returns.
	Delete func(keys [][]byte, each func(i int, err error))

	Deleted, Failed int
	Keys            [][]byte // the first few that failed
	Err             error    // why the first of them failed

	batch [][]byte
}

// Add deletes a copy of key, at the latest in Flush.
func (c *Clearer) Add(key []byte) {
	c.batch = append(c.batch, bytes.Clone(key))
	if len(c.batch) == clearAtOnce {
		c.Flush()
	}
}

// Flush deletes the keys that have been added.
func (c *Clearer) Flush() {
	c.Delete(c.batch, func(i int, err error) {
		if err == nil {
			c.Deleted++
			return
		}
		c.Failed++
		if c.Failed == 1 {
			c.Err = err
		}
		if len(c.Keys) < clearMaxFailed {
			c.Keys = append(c.Keys, c.batch[i])
		}
	})
	c.batch = c.batch[:0]
}
