package calls

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Listing returns the body of a coverage query whose items are the records of a service's parked calls, or of all
// its others; with a key, only of the calls for that key. The toolkit answers it, whatever the service.
func Listing(onlyParked bool, key []byte) []byte {
	if onlyParked {
		return listingOf(listParked, key)
	}
	return listingOf(listPending, key)
}

// The forms of a listing. An unknown one is answered like listPending.
const (
	listPending = iota
	listParked
	listBrief
)

// listingOf encodes a listing.
//
//	Prefix | u8 form | rest: key
func listingOf(form byte, key []byte) []byte {
	return append(append([]byte(hidden.Prefix), form), key...)
}

// IsListing reports whether the body of a coverage query is a Listing.
func IsListing(body []byte) bool { return hidden.Is(body) && len(body) > len(hidden.Prefix) }

// List answers a Listing, after the item key after. It writes nothing.
func (store Store) List(scan Scan, body, after []byte, emit func(*wire.Item) error) error {
	form := body[len(hidden.Prefix)]
	l := lister{tx: store.Tx, partitions: store.Partitions, scan: scan, emit: emit, onlyParked: form == listParked, wanted: body[len(hidden.Prefix)+1:]}
	if form == listBrief && len(after) == 0 { // else it is unknown how many calls the previous replica has listed
		return l.briefly()
	}
	first := hidden.Outboxes
	if l.onlyParked {
		first = string(hidden.Parked)
	}
	return l.from([]byte(max(first, string(after)+"\x00")))
}

// lister answers one listing, in the order of the records' keys.
type lister struct {
	tx         *vnodes.Tx
	partitions int
	scan       Scan
	emit       func(*wire.Item) error

	onlyParked bool
	wanted     []byte // the key of the calls; empty for all
	queued     int64  // the calls of the queue that it has read
}

// from lists all calls from a record on.
func (l *lister) from(first []byte) (err error) {
	failed := l.scan(first, func(key []byte, r vnodes.Record) bool {
		if !hidden.Is(key) || l.onlyParked && !hidden.Parked.Has(key) {
			return false
		}
		err = l.add(key, r)
		return err == nil
	})
	return cmp.Or(err, failed)
}

// add emits a record, if it is a call that the listing selects.
func (l *lister) add(key []byte, r vnodes.Record) error {
	if !hidden.IsCall(key) || r.Deleted() || isChore(r.Value) || hidden.Parked.Has(key) != l.onlyParked {
		return nil
	}
	if hidden.Queue.Has(key) {
		l.queued++
	}
	if len(l.wanted) > 0 && !isFor(l.wanted, key, r.Value) {
		return nil
	}
	return l.emit(&wire.Item{Key: key, Stamp: r.Stamp, Value: r.Value})
}

// isFor reports whether the record of a call is addressed to the wanted key.
func isFor(wanted, key, value []byte) bool {
	c, _ := Parse(key, value) // a listing of all calls reports damage
	if _, to, _, ok := c.Unsent(); ok {
		return bytes.Equal(to.Key, wanted)
	}
	return bytes.Equal(c.Key, wanted)
}
