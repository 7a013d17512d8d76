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
//
//	Prefix | u8 parked | rest: key
func Listing(onlyParked bool, key []byte) []byte {
	body := append([]byte(hidden.Prefix), 0)
	if onlyParked {
		body[len(hidden.Prefix)] = 1
	}
	return append(body, key...)
}

// IsListing reports whether the body of a coverage query is a Listing.
func IsListing(body []byte) bool { return hidden.Is(body) && len(body) > len(hidden.Prefix) }

// List answers a Listing, after the item key after.
func List(scan Scan, body, after []byte, emit func(*wire.Item) error) (err error) {
	onlyParked := body[len(hidden.Prefix)] == 1
	wanted := body[len(hidden.Prefix)+1:]
	from := hidden.Outboxes
	if onlyParked {
		from = string(hidden.Parked)
	}
	failed := scan([]byte(max(from, string(after)+"\x00")), func(key []byte, r vnodes.Record) bool {
		if !hidden.Is(key) || onlyParked && !hidden.Parked.Has(key) {
			return false
		}
		if n := hidden.LaneSize(key); n > 0 && !r.Deleted() && !isChore(r.Value) && hidden.Parked.Has(key) == onlyParked {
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
	c, _ := Parse(key, value) // a listing of all calls reports damage
	if _, to, _, ok := c.Unsent(); ok {
		return bytes.Equal(to.Key, wanted)
	}
	return bytes.Equal(c.Key, wanted)
}
