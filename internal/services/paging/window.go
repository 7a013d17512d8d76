package paging

import (
	"bytes"
	"errors"
	"math"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

const stopValue = "\x00\xffringcore: the window ends here"

var errFull = errors.New("the window is full")

// Serve passes the items of cover that lie in w on to emit, and then a stop if there are more.
func Serve(w header.Window, cover func(emit func(wire.Item) error) error, emit func(wire.Item) error) error {
	left := w.Items
	err := cover(func(it wire.Item) error {
		switch {
		case bytes.Compare(it.Key, w.From) < 0:
			return nil
		case it.Deleted:
			return emit(it)
		case left > 0:
			left--
			return emit(it)
		}
		// The highest stamp keeps another replica's item of this key from replacing the stop.
		if err := emit(wire.Item{Key: it.Key, Stamp: wire.Stamp{Time: math.MaxUint64}, Value: []byte(stopValue)}); err != nil {
			return err
		}
		return errFull
	})
	if errors.Is(err, errFull) {
		return nil
	}
	return err
}

// IsStop reports whether an item's value marks a stop.
func IsStop(value []byte) bool { return string(value) == stopValue }
