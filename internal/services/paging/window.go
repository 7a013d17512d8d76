package paging

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	marker    = "\x02\x00w" // reads as a method name that no author can have
	stopValue = "\x00\xffringcore: the window ends here"
)

// Window is the part of a coverage query that one replica is asked for.
type Window struct {
	From  []byte
	Items uint32 // that are not deleted
}

// Wrap returns the body of a query for w.
//
//	"\x02\x00w" | uvarint len, from | u32 items | rest: the query
func (w Window) Wrap(query []byte) []byte {
	body := wire.AppendBytes([]byte(marker), w.From)
	body = binary.BigEndian.AppendUint32(body, w.Items)
	return append(body, query...)
}

// Unwrap is the inverse of Wrap. It returns any other body as it is, and false.
func Unwrap(body []byte) (w Window, query []byte, ok bool) {
	rest, ok := bytes.CutPrefix(body, []byte(marker))
	if !ok {
		return w, body, false
	}
	from, rest, ok := wire.CutBytes(rest)
	if !ok || len(rest) < 4 {
		return w, body, false
	}
	return Window{From: from, Items: binary.BigEndian.Uint32(rest)}, rest[4:], true
}

var errFull = errors.New("the window is full")

// Serve passes the items of cover that lie in w on to emit, and then a stop if there are more.
func (w Window) Serve(cover func(emit func(wire.Item) error) error, emit func(wire.Item) error) error {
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

// IsStop reports whether an item's value is that of a stop.
func IsStop(value []byte) bool { return string(value) == stopValue }
