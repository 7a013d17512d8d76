package slot

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
)

// viewKey answers the query of package keyview.
func (t *queryTx) viewKey(from keyview.Position) ([]byte, error) {
	t.visible.purpose = viewing
	tx := (*vnodes.Tx)(&t.handle)
	view := keyview.StoredKey{Maps: []keyview.StoredMap{}}
	if state, found := tx.Get(tx.Key()); found {
		view.State = new(keyview.Head(state, keyview.MaxState))
	}
	names, err := maps.NamesFrom(t, t.owner(), from.Map, keyview.MaxMaps+1)
	tx.Fail(err)
	room := keyview.MaxBytes
	for i, name := range names {
		at := keyview.Position{Map: name}
		if name == from.Map {
			at = from
		}
		if i == keyview.MaxMaps || room <= 0 {
			view.Next = at.Cursor()
			break
		}
		if strings.HasPrefix(name, "\x00") { // package typed keeps the replies to commands there, which are not for readers
			continue
		}
		shown, size := viewMap(tx, at, room)
		room -= size
		if len(shown.Entries) > 0 {
			view.Maps = append(view.Maps, shown)
		}
	}
	reply, err := json.Marshal(view)
	return reply, cmp.Or(t.err(), err)
}

// viewMap returns a map's entries from a position on, until they fill room bytes, and their size.
func viewMap(tx *vnodes.Tx, from keyview.Position, room int) (shown keyview.StoredMap, size int) {
	shown.Name = keyview.Whole([]byte(from.Map))
	for key, value := range tx.Map(from.Map).Ascend(from.Entry, nil) {
		if len(shown.Entries) == keyview.MaxEntries || size >= room {
			shown.Next = keyview.Position{Map: from.Map, Entry: key}.Cursor()
			break
		}
		entry := keyview.StoredEntry{Key: keyview.Whole(key), Value: keyview.Head(value, keyview.MaxValue)}
		shown.Entries = append(shown.Entries, entry)
		size += len(entry.Key.Data) + len(entry.Value.Data)
	}
	return shown, size
}
