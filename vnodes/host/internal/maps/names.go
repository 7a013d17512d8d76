package maps

import (
	"bytes"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Names returns the names of an owner's maps, some of which may be empty. It reads one record of each.
func Names(records Records, o hidden.Owner) (names []string, err error) {
	prefix := o.Append([]byte(hidden.Prefix + string(hidden.TagMap)))
	for next := prefix; next != nil && err == nil; {
		from := next
		next = nil
		err = records(from, false, func(key []byte, _ vnodes.Record) bool {
			if m, _, ok := parseKey(key); ok && bytes.HasPrefix(key, prefix) {
				names = append(names, m.Name)
				next = m.key(atEnd)
			}
			return false
		})
	}
	return names, err
}
