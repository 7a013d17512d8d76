package workload

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Kind names a workload.
type Kind string

// The workloads, and the guarantees that each checks. All check that a call which is said to have failed had no
// effect (16), that no key is missing or comes back (13, 15), and that replicas end up equal (12).
const (
	ExactRegisters        Kind = "exact-registers"        // reads, writes, compare-and-swap and deletes are linearizable (1)
	Counters              Kind = "counters"               // an increment runs at most once (2, 9)
	Lists                 Kind = "lists"                  // transactions that append and read are strictly serializable (23)
	Locks                 Kind = "locks"                  // one holder at a time, with rising fencing numbers (24)
	Watcher               Kind = "watcher"                // the feed has each change once and in order (docs/kv/watch.md)
	QuorumRegisters       Kind = "quorum-registers"       // reads are regular (8, 18, 25)
	Siblings              Kind = "siblings"               // concurrent values are kept (14)
	Sessions              Kind = "sessions"               // read-your-writes and monotonic reads with R = 1 (26)
	Listings              Kind = "listings"               // a listing is complete, or says that it is not (19)
	SwitchingRegisters    Kind = "switching-registers"    // QuorumRegisters in SwitchingBucket
	SwitchingTransactions Kind = "switching-transactions" // writes of several keys in SwitchingBucket are whole (23)
	ExactService          Kind = "exact-service"          // Counters in a user's service that caches records in fields (1, 22)
	LeaderlessService     Kind = "leaderless-service"     // a user's Merge keeps all acknowledged writes (8, 10)
)

// Kinds lists all workloads.
var Kinds = func() (all []Kind) {
	for _, s := range specs {
		all = append(all, s.kind)
	}
	return all
}()

// SwitchingBucket is the bucket whose mode a test may change while the load runs. The seed chooses the first.
const SwitchingBucket = "redis-9"

const watchedBucket = "redis-4"

// mode is the properties of a bucket.
type mode int

const (
	exact mode = iota
	quorum
	siblings
	either // exact or quorum, by the seed
)

// spec defines a workload.
type spec struct {
	kind       Kind
	bucket     string // empty for a service, which has the name of the kind
	mode       mode
	active     int     // objects that take writes
	keys       int     // of an object
	concurrent int     // bursts on an object at a time
	readers    []*door // each can read all keys of an object in one call
	backedUp   bool    // CheckRestored covers it; a backup may have a part of a transaction
	burst      func(*caller)
	check      func(*object) error
}

var (
	plainDoors   = []*door{goClient, embedded, respPipeline, httpAPI}
	batchDoors   = []*door{goBatch, embeddedBatch, respPipeline}
	atomicDoors  = []*door{goTransact, embeddedTransact, respMulti}
	listingDoors = []*door{goListing, embeddedListing, respListing}
	serviceDoors = []*door{goService, embeddedService}
	siblingDoors = []*door{goSiblings, embeddedSiblings}
)

var specs = []spec{
	{ExactRegisters, "redis-1", exact, 4, 1, 4, plainDoors, true, registerBurst, checkLinearizable},
	{Counters, "redis-1", exact, 4, 1, 3, plainDoors, true, counterBurst, checkLinearizable},
	{Lists, "redis-2", exact, 5, maxLinearKeys, 3, atomicDoors, false, listBurst, checkLinearizable},
	{Locks, "redis-3", exact, 1, 1, 4, plainDoors, false, lockBurst, checkLocks},
	{Watcher, watchedBucket, exact, 3, 3, 1, batchDoors, false, watchedBurst, checkChanges},
	{QuorumRegisters, "redis-5", quorum, 2, 3, 4, batchDoors, true, regularBurst, checkRegular},
	{Siblings, "redis-6", siblings, 2, 1, 4, siblingDoors, true, setBurst, checkSet},
	{Sessions, "redis-7", quorum, 3, 2, 1, batchDoors, false, sessionBurst, checkSessions},
	{Listings, "redis-8", either, 1, 12, 4, listingDoors, true, listingBurst, checkRegular},
	{SwitchingRegisters, SwitchingBucket, either, 2, 3, 4, batchDoors, true, regularBurst, checkRegular},
	{SwitchingTransactions, SwitchingBucket, either, 8, 4, 1, batchDoors, false, writeAllBurst, checkWhole},
	{ExactService, "", exact, 4, 1, 3, serviceDoors, true, exactServiceBurst, checkLinearizable},
	{LeaderlessService, "", quorum, 4, 1, 4, serviceDoors, true, setBurst, checkSet},
}

// setUpBuckets gives each bucket its mode, whatever the cluster's default is, and waits for the conversions.
func (l *Load) setUpBuckets() {
	l.t.Helper()
	for _, w := range l.workloads {
		if w.bucket == "" {
			continue
		}
		change := wire.BucketChange{Exact: new(wire.SwitchOf(w.mode == exact || w.mode == either && l.seed%2 == 0)), Siblings: new(w.mode == siblings)}
		if w.kind == Watcher {
			change.Sloppy = new(wire.SwitchOff) // of the writes that a fallback takes, the feed has only the last
		}
		testcluster.Eventually(l.t, "set the mode of "+w.bucket, func() error {
			return l.admin(http.MethodPut, "/v1/buckets/"+w.bucket, change, new(wire.BucketProps))
		})
	}
	testcluster.Eventually(l.t, "the buckets are converted", func() error {
		var services []admin.ServiceView
		err := l.admin(http.MethodGet, "/v1/services", nil, &services)
		if slices.ContainsFunc(services, func(s admin.ServiceView) bool { return len(s.Waiting) > 0 }) {
			return fmt.Errorf("%+v", services)
		}
		a, errA := l.explain(&specs[0], "{tag}a")
		b, errB := l.explain(&specs[0], "{tag}b")
		l.tags = a.Hash == b.Hash
		return cmp.Or(err, errA, errB)
	})
}

// Services returns the services of the kinds ExactService and LeaderlessService, which have those names.
func Services() []vnodes.Service {
	return []vnodes.Service{
		{Name: string(ExactService), New: func(ring.Partition) vnodes.Vnode { return counters{cache: map[string]string{}} }},
		{Name: string(LeaderlessService), New: func(ring.Partition) vnodes.Vnode { return sets{} }},
	}
}

// readable answers a query with the key's record.
type readable struct{}

func (readable) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, _ := tx.Get(tx.Key())
	return bytes.Clone(value), nil
}

// counters is an exact vnode. Its commands trust a cache, so they go wrong if it outlives a foreign write.
type counters struct {
	readable
	cache map[string]string
}

func (c counters) Command(tx *vnodes.Tx, amount []byte) ([]byte, error) {
	value, ok := c.cache[string(tx.Key())]
	if !ok {
		stored, _ := tx.Get(tx.Key())
		value = string(stored)
	}
	sum, _ := step{verb: add, arg: string(amount)}.apply(value)
	tx.Put(tx.Key(), []byte(sum))
	if tx.Err() == nil {
		c.cache[string(tx.Key())] = sum
	}
	return []byte(sum), nil
}

// sets is a leaderless vnode of grow-only sets of words.
type sets struct{ readable }

// Command adds a word, with a suffix that differs each time, so that a command that runs twice shows.
func (sets) Command(tx *vnodes.Tx, word []byte) ([]byte, error) {
	have, _ := tx.Get(tx.Key())
	tx.Put(tx.Key(), union(have, fmt.Appendf(nil, "%s@%x.%d", word, tx.Actor(), len(have))))
	return nil, nil
}

func (sets) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	return vnodes.Record{Stamp: have.Newer(incoming).Stamp, Value: union(have.Value, incoming.Value)}
}

func (sets) Resolve(_ []byte, replies [][]byte) ([]byte, error) { return union(replies...), nil }

// union returns the words of all sets, sorted and separated by spaces.
func union(sets ...[]byte) []byte {
	words := bytes.Fields(bytes.Join(sets, []byte(" ")))
	slices.SortFunc(words, bytes.Compare)
	return bytes.Join(slices.CompactFunc(words, bytes.Equal), []byte(" "))
}
