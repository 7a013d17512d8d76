package permits

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// silenceTime is how long a desk may fail to sync before the permits that are planned for it go to others.
const silenceTime = 3 * heartbeat

// record is the stored form of a permit.
type record struct {
	Number uint64        `json:"number"`
	Names  []Name        `json:"names,omitempty"` // of the task, as its desk knew them
	Group  string        `json:"group,omitempty"`
	Lease  time.Duration `json:"lease"`
}

func recordKey(number uint64) []byte { return binary.BigEndian.AppendUint64([]byte{permitTag}, number) }

// heldRecord is a record in the keeper's memory.
type heldRecord struct {
	group   string
	lease   time.Duration
	expires time.Time
}

// book is all that the keeper knows about one task. The keeper's mutex guards it.
type book struct {
	names   []Name
	ledger  Ledger
	links   map[ring.NodeID]*link
	records map[uint64]*heldRecord
	longest time.Duration // the longest lease that any desk has named
	expired time.Time     // when the records were last searched for those that have expired
	delays
}

// link is the state of the keeper's messages to and from one node's desk.
type link struct {
	account         *Account
	process, number uint64    // of the last sync
	awaited         time.Time // since when the next one is expected; zero if it is not
	nudged          time.Time // zero if a sync has come since
	unreached       bool      // the last nudge has failed
}

func newBook() *book {
	b := new(book)
	b.ledger.delayed = b.noteDelay
	return b
}

func (b *book) link(node ring.NodeID) *link {
	if b.links[node] == nil {
		put(&b.links, node, &link{account: b.ledger.Account(node)})
	}
	return b.links[node]
}

func (to *link) noteSync(s *syncing) {
	to.process = s.Process
	to.number = s.Number
	to.awaited = time.Time{}
	to.nudged = time.Time{}
}

func (b *book) isActive() bool { return b.ledger.Active() || len(b.records) > 0 }

// writeOffSilent forgets the counts of the desks that have groups or news, and yet do not sync.
func (b *book) writeOffSilent(patience time.Duration) {
	for _, to := range b.links {
		switch {
		case len(to.account.shares) == 0 && !to.account.HasNews():
			to.awaited = time.Time{}
		case to.awaited.IsZero():
			to.awaited = time.Now()
		case time.Since(to.awaited) > patience+to.account.trip:
			b.ledger.WriteOff(to.account)
		}
	}
}

// absorb takes over the records and delays of another book. Its desks find themselves unknown, and report anew.
func (b *book) absorb(other *book) {
	for number, r := range other.records {
		b.add(record{Number: number, Group: r.group, Lease: r.lease}, r.expires.Add(-r.lease))
	}
	b.absorbDelays(other)
}

// add puts a record into memory, in place of any with its number.
func (b *book) add(r record, heard time.Time) {
	if old := b.records[r.Number]; old != nil {
		b.ledger.countRecords(old.group, -1)
	}
	put(&b.records, r.Number, &heldRecord{group: r.Group, lease: r.Lease, expires: heard.Add(r.Lease)})
	b.ledger.countRecords(r.Group, 1)
}

func (b *book) write(tx store, r record, by *syncing) {
	r.Names = by.Names
	putJSON(tx, recordKey(r.Number), &r)
	b.add(r, time.Now())
}

func (b *book) delete(tx store, number uint64) {
	r := b.records[number]
	if r == nil {
		return
	}
	tx.Delete(recordKey(number))
	remove(&b.records, number)
	b.ledger.countRecords(r.group, -1)
}

// recordGrants writes a record for each permit of a reply, if the desk's release has a Limit.AtOnce.
func (b *book) recordGrants(tx store, to *syncing, grants []grant) {
	rule := &to.Report.Rule
	if rule.AtOnce == 0 {
		return
	}
	number := to.First
	for _, g := range grants {
		for range g.Permits {
			b.write(tx, record{Number: number, Group: g.Group, Lease: rule.firstLease()}, to)
			number++
		}
	}
}

// release deletes the records whose tries have returned or will never start.
func (b *book) release(tx store, s *syncing) {
	for _, number := range s.Released {
		b.delete(tx, number)
	}
	if s.Void == 0 {
		return
	}
	for number := range b.records {
		if s.First-s.Void <= number && number < s.First {
			b.delete(tx, number)
		}
	}
}

func (b *book) claim(tx store, s *syncing) {
	for _, r := range s.Claimed {
		b.write(tx, r, s)
	}
}

func (b *book) renew(numbers []uint64) (unknown []uint64) {
	now := time.Now()
	for _, number := range numbers {
		if r := b.records[number]; r != nil {
			r.expires = now.Add(r.lease)
		} else {
			unknown = append(unknown, number)
		}
	}
	return unknown
}

// expire deletes the records whose leases have ended, and the delays that are over at now. It searches only now and then.
func (b *book) expire(tx store, now time.Time) {
	if time.Since(b.expired) < retryPause {
		return
	}
	b.expired = time.Now()
	deleted := 0
	for number, r := range b.records {
		if b.expired.After(r.expires) && deleted < permitsPerMessage {
			b.delete(tx, number)
			deleted++
		}
	}
	b.expireDelays(tx, now)
}

// hasExpired reports whether expire would delete a record, although no sync has come for a while.
func (b *book) hasExpired(now time.Time) bool {
	if time.Since(b.expired) < heartbeat {
		return false
	}
	if !b.ledger.Active() && len(b.stored) > 0 && now.After(b.lastEnd) {
		return true
	}
	present := time.Now()
	for _, r := range b.records {
		if present.After(r.expires) {
			return true
		}
	}
	return false
}
