package covering

import "github.com/ringcore/ringcore/dataplane/wire"

const staleValue = "\x00ringcore: this slot may lack writes"

// StaleMark returns the item that a slot emits first if it has found no leader to catch up with. The query
// passes on the slot's other items, and reports the partition as missing without a retry.
//
// The mark has the empty key, so that it comes first in a merge. It is a tombstone, so that older releases drop it.
func StaleMark() *wire.Item { return &wire.Item{Deleted: true, Value: []byte(staleValue)} }

// IsStaleMark reports whether an item is a StaleMark.
func IsStaleMark(it *wire.Item) bool {
	return it.Deleted && len(it.Key) == 0 && string(it.Value) == staleValue
}
