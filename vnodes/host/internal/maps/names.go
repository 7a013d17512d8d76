package maps

import (
	"math"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Names returns the names of an owner's maps, some of which may be empty. It reads one record of each.
func Names(records Records, o hidden.Owner) ([]string, error) {
	return NamesFrom(records, o, "", math.MaxInt)
}

// NamesFrom returns at most limit of the Names, from first on in the order of their records.
func NamesFrom(records Records, o hidden.Owner, first string, limit int) (names []string, err error) {
	prefix := o.Append([]byte(hidden.Prefix + string(hidden.TagMap)))
	next := (&Map{Owner: o, Name: first}).KeyPrefix()
	for next != nil && err == nil && len(names) < limit {
		from := next
		next = nil
		err = records.Scan(prefix, from, false, func(key []byte, _ vnodes.Record) bool {
			if m, _, ok := parseKey(key); ok {
				names = append(names, m.Name)
				next = m.key(atEnd)
			}
			return false
		})
	}
	return names, err
}
