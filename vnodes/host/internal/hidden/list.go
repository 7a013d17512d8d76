package hidden

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// Listing returns the body of a coverage query whose items are the records of a service's parked calls, or of all
// its others; with a key, only of the calls for that key. The toolkit answers it, whatever the service.
//
//	Prefix | u8 parked | rest: key
func Listing(onlyParked bool, key []byte) []byte {
	body := append([]byte(Prefix), 0)
	if onlyParked {
		body[len(Prefix)] = 1
	}
	return append(body, key...)
}

// IsListing reports whether the body of a coverage query is a Listing.
func IsListing(body []byte) bool { return Is(body) && len(body) > len(Prefix) }

// List answers a Listing, after the item key after.
func List(scan Scan, body, after []byte, emit func(*wire.Item) error) (err error) {
	onlyParked, wanted := body[len(Prefix)] == 1, body[len(Prefix)+1:]
	from := outboxes
	if onlyParked {
		from = string(parked)
	}
	failed := scan([]byte(max(from, string(after)+"\x00")), func(key []byte, r vnodes.Record) bool {
		if !Is(key) || onlyParked && !parked.has(key) {
			return false
		}
		if n := laneSize(key); n > 0 && !r.Deleted() && !isChore(r.Value) && parked.has(key) == onlyParked {
			if len(wanted) == 0 || isFor(wanted, key, r.Value) {
				err = emit(&wire.Item{Key: key, Stamp: r.Stamp, Value: r.Value})
			}
		}
		return err == nil
	})
	return cmp.Or(err, failed)
}

// isFor reports whether the record of a call is addressed to the wanted key.
func isFor(wanted, key, value []byte) bool {
	c, _ := ParseCall(key, value) // a listing of all calls reports damage
	if _, to, _, ok := c.Unsent(); ok {
		return bytes.Equal(to.Key, wanted)
	}
	return bytes.Equal(c.Key, wanted)
}
