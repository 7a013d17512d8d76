package calls

import (
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// MaxBody is the longest command or task that can be deferred.
const MaxBody = 1 << 20

// Store is the deferred calls of a partition, as one command sees them. A failure sticks to its Tx.
type Store struct {
	Tx         *vnodes.Tx // sees hidden records
	Partitions int        // of the ring
	Origin     *Origin    // of the deferred command that is running; nil if tasks are not named after one
	Limit      Limit
	// Freed counts the bytes of calls that the command has deleted and not replaced; optional. It may use them again
	// whatever its Limit.
	Freed   *int
	Ring    *ring.Ring      // only for messages and an operator's commands
	Service uint32          // the id of the partition's; only for messages
	Trace   *calltrace.Link // of the calls that are added
	Chain   Chain           // of the calls that are added
	Groups  Groups          // optional
}

func (store Store) call() *bridge.Call[vnodes.Record] {
	return (*bridge.Tx[vnodes.Record])(store.Tx).Call()
}

// PutRecord is Tx.Put without a copy: key and value must not change afterwards.
func (store Store) PutRecord(key, value []byte) { store.write(key, vnodes.Record{Value: value}) }

// DeleteRecord is Tx.Delete without a copy: key must not change afterwards.
func (store Store) DeleteRecord(key []byte) {
	store.write(key, vnodes.Record{Flags: vnodes.FlagTombstone})
}

func (store Store) write(key []byte, r vnodes.Record) {
	if c := store.call(); c.Err == nil {
		c.Err = c.Writer.Write(key, r)
	}
}

// Add stores a new call.
func (store Store) Add(c Call) error {
	if len(c.Body) > MaxBody {
		return wire.Errorf(wire.TooLarge, "a %v of %d bytes, and at most %d can wait: store the data in a record, and pass its key", c.Kind, len(c.Body), MaxBody)
	}
	c.Trace = store.Trace
	c.Chain = store.Chain
	return store.Put(&c)
}

// Put stores c, and gives it an ID if it has none. A task then waits for a try, so none has claimed it.
func (store Store) Put(c *Call) (err error) {
	c.Claim.Token = 0
	c.WorkerTimeout = 0
	c.Permit = 0
	if !c.isWork() || !store.KeepsChains() {
		c.Chain = Chain{}
	}
	if c.FirstDue != 0 && store.Tx.Capability(DeliveryCapability) < SentIDVersion {
		c.FirstDue = 0
	}
	s := store.state()
	chain := c.Chain
	var group Group
	var grouped bool
	if c.ID == 0 {
		c.ID = s.nextID(store.Tx.Now())
		group, grouped = store.assignGroup(&s, c)
	}
	c.Time = cmp.Or(c.Time, c.ID)
	key, value := c.RecordKey(), c.Value()
	if grouped {
		err = store.admitToGroup(s, group, c, chain, len(key)+len(value))
	} else {
		err = store.admit(&s, c, chain, len(key)+len(value))
	}
	if err != nil {
		return err
	}
	store.PutRecord(key, value)
	store.free(c, -len(key)-len(value))
	if c.Kind != Chore {
		s.count(c, 1, len(key)+len(value))
	}
	if s.catalog != catalogUnused && c.inCatalog() {
		store.PutRecord(c.catalogKey(), nil)
	}
	if c.Kind == Task {
		store.putTaskRecords(c)
	}
	store.noteLostTry(c)
	if c.hasNote() {
		store.putNote(c.Owner, c.ID, c.note())
	}
	store.save(s)
	if c.Kind == Timer && c.Lane == hidden.Queue {
		store.PutRecord(c.nameKey(), c.place())
	}
	if c.Kind == Timer && c.Lane == hidden.Parked {
		err = store.name(c)
	}
	return cmp.Or(err, store.Tx.Err())
}

// Take deletes the call under key, and returns it; false if there is none.
func (store Store) Take(key []byte) (Call, bool, error) {
	value, ok := store.Tx.Get(key)
	if !ok {
		return Call{}, false, store.Tx.Err()
	}
	c, err := Parse(key, value)
	if err != nil {
		return c, false, err
	}
	if c.Kind != Chore {
		s := store.state()
		s.count(&c, -1, len(key)+len(value))
		if s.catalog != catalogUnused && c.inCatalog() {
			store.DeleteRecord(c.catalogKey())
		}
		store.save(s)
	}
	if c.Kind == Task {
		store.deleteTaskRecords(&c)
	}
	store.forgetLostTry(&c)
	if c.hasNote() {
		store.deleteNote(c.Owner, c.ID)
	}
	store.Tx.Delete(key) // a copy, since the call's handler gets a part of key
	store.free(&c, len(key)+len(value))
	if c.Kind == Timer && (c.Lane == hidden.Queue || store.isNamed(&c)) {
		store.DeleteRecord(c.nameKey())
	}
	return c, true, store.Tx.Err()
}

// Has reports whether there is a call under key.
func (store Store) Has(key string) bool {
	_, there := store.Tx.Get([]byte(key))
	return there
}
