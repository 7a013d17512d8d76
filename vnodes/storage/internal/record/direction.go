package record

import "bytes"

// Direction is the order of a scan. An ascending one begins at its start key, and a descending one just below it.
// Both take an empty start key for the whole store.
type Direction bool

// The directions.
const (
	Ascending  Direction = false
	Descending Direction = true
)

// Compare is negative if a scan meets key a before b.
func (d Direction) Compare(a, b []byte) int {
	if d == Descending {
		a, b = b, a
	}
	return bytes.Compare(a, b)
}
