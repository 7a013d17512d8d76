package journal

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/vnodes/storage"
)

// The clock's ceiling is under ceilingKey. Each time that the clock is set back it gets
// a life of its own, and the ceiling of life n is under ceilingKey/n: those of earlier
// ones stay, and do not count any more.

// ceilingOf is the key of a life's ceiling.
func ceilingOf(life uint64) string {
	if life == 0 {
		return ceilingKey
	}
	return ceilingKey + "/" + strconv.FormatUint(life, 10)
}

// loadCeiling validates a stored ceiling and tracks the clock's life. It ignores other keys.
func (j *Journal) loadCeiling(key string, value []byte) error {
	text, later := strings.CutPrefix(key, ceilingKey+"/")
	if key != ceilingKey && !later {
		return nil
	}
	if len(value) != 8 {
		return fmt.Errorf("%s of %d bytes: %w", key, len(value), storage.ErrCorrupt)
	}
	if !later {
		return nil
	}
	life, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", key, storage.ErrCorrupt, err)
	}
	j.life.Store(max(j.Life(), life))
	return nil
}

// Ceiling is the highest ceiling set in this life of the clock, 0 if none.
func (j *Journal) Ceiling() uint64 {
	return j.Uint64(ceilingOf(j.Life()))
}

// SetCeiling returns when the ceiling is durably at least c.
func (j *Journal) SetCeiling(c uint64) error { return j.setCeiling(j.Life(), c) }

func (j *Journal) setCeiling(life, c uint64) error {
	return <-j.Apply(storage.Raise(ceilingOf(life), c))
}

// Rewind begins another life of the clock, with the ceiling c. It must not be called
// beside SetCeiling.
func (j *Journal) Rewind(c uint64) error {
	life := j.Life() + 1
	if err := j.setCeiling(life, c); err != nil {
		return err
	}
	j.life.Store(life)
	return nil
}

// Passed is the time that no life of the clock issues, nor anything below it.
func (j *Journal) Passed() uint64 {
	return j.Uint64(passedKey)
}

// Pass returns when Passed is durably at least t.
func (j *Journal) Pass(t uint64) error {
	return <-j.Apply(storage.Raise(passedKey, t))
}

// Life is how often the clock was set back.
func (j *Journal) Life() uint64 { return j.life.Load() }
