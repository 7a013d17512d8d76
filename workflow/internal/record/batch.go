package record

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A batch lies in ValuesMap, so it goes with its journal. Each key is that of its step, a section, and big-endian numbers:
//
//	'b'                     the batchRecord, as JSON
//	'd' digest              of the started items with that digest: the last u64, and how many came before it u64
//	'e' item u64            how many equal items come before it u64; absent if none
//	'g' group u64           with LimitPer: how many tries of the group have places and are queued, as JSON
//	'i' first u64           a chunk of items, each a uvarint length and that many bytes
//	'o' item u64            an entry: itemState u8 | the result or the typed.Problem, as JSON; of a running try, up to two u64: its start and group, and u8 1 for a first try
//	'q' four u64            group, queue, due and item of a waiting try that is queued; no value
//	'w' due u64, item u64   the typed.Try that waits for that time and the last error, as JSON
//	'y' time u64, item u64  the due u64 of a waiting try whose Within ends at that time
const (
	recordSection   = 'b'
	digestSection   = 'd'
	equalsSection   = 'e'
	itemSection     = 'i'
	entrySection    = 'o'
	GroupSection    = 'g'
	QueueSection    = 'q'
	WaitingSection  = 'w'
	DeadlineSection = 'y'
)

// How items are stored.
const (
	chunkBytes = 4 << 10
	// ItemBytesPerTurn is more than BytesPerTurn, since a turn that stores so many items writes no result.
	ItemBytesPerTurn = 1 << 20
)

// BatchRecord is the state of a batch. Its size does not depend on the number of items.
type BatchRecord struct {
	ID     string        `json:"id"` // from which those of the items follow
	AtOnce int           `json:"at_once"`
	Gap    time.Duration `json:"gap,omitzero"`    // between two starts
	Queue  string        `json:"queue,omitempty"` // of the workers that run its tries

	Options typed.TaskOptions `json:"options,omitzero"` // of each item

	IDsByValue bool `json:"ids_by_value,omitzero"` // else they follow from the index, as in the first batches that were stored

	Items       int `json:"items"`
	ItemBytes   int `json:"item_bytes"`
	Stored      int `json:"stored"`  // items that are in chunks
	Largest     int `json:"largest"` // the size of the largest item
	Room        int `json:"room"`    // for results
	ResultBytes int `json:"result_bytes"`

	Succeeded   int  `json:"succeeded"`
	Failed      int  `json:"failed"`
	OnlyRefused bool `json:"only_refused,omitzero"` // the last pass has ended with no other failures, so a retry is for those

	Pass Pass `json:"pass"`
}

// Pass is one way through the items. A retry of the run begins another. Times count microseconds since 1970.
type Pass struct {
	Repeats  bool  `json:"repeats,omitzero"`  // it is not the first
	Rejected bool  `json:"rejected,omitzero"` // its options or its queue were bad, so it has started nothing
	Launched bool  `json:"launched,omitzero"`
	Next     int   `json:"next"`  // the first item that it has not come to
	Chunk    int64 `json:"chunk"` // the first item of the latest chunk that it has read
	Running  int   `json:"running"`
	Waiting  int   `json:"waiting,omitzero"`
	Swept    int   `json:"swept,omitzero"` // after a cancel: the first item whose task may not be cancelled yet

	FirstDue    int64  `json:"first_due,omitzero"`    // no waiting try is due earlier
	NextStart   int64  `json:"next_start,omitzero"`   // by the Pace
	PausedUntil int64  `json:"paused_until,omitzero"` // by a RetryAfter
	Timer       int64  `json:"timer,omitzero"`        // when the batch's timer is due; 0 if it has none
	NewFirst    int    `json:"new_first,omitzero"`    // how many more new items start before the waiting tries
	FailingFrom int64  `json:"failing_from,omitzero"` // the first unexpected failure or RetryAfter since the last success
	LastError   string `json:"last_error,omitempty"`

	FirstDeadline int64 `json:"first_deadline,omitzero"` // the Within of no waiting try ends earlier; 0 if none has one

	NewFor time.Duration `json:"new_for,omitzero"` // like NewFirst, as the time for which they hold places

	Waking int64  `json:"waking,omitzero"` // during a wake: the first due time that it has yet to bring forward; 1 wakes only release 6
	Outage Outage `json:"outage,omitzero"`

	Grouped bool `json:"grouped,omitzero"` // GroupSection and QueueSection are kept up
	Untried int  `json:"untried,omitzero"` // of Waiting: first tries that have had to wait for their group
}

// Retrying counts the items that have been tried, and wait for another try.
func (p *Pass) Retrying() int { return p.Waiting - p.Untried }

// Outage describes the oldest item that is known to wait for another try. It is zero if none does.
type Outage struct {
	Since    int64 `json:"since"`              // its first try
	Tries    int   `json:"tries"`              // that have failed
	ReportAt int64 `json:"report_at,omitzero"` // when the node is told again
}

// Batch is a BatchRecord with what one turn has read of it.
type Batch struct {
	BatchRecord
	Step *Step

	items   [][]byte // see LoadItems
	entries []Entry  // see LoadEntries
}

// ItemState is how far an item has come. The numbers are stored.
type ItemState byte

// The states of an item.
const (
	ItemPending ItemState = iota // it has not started, waits for another try, or was cancelled
	ItemRunning
	ItemSucceeded
	ItemDropped   // it has succeeded, and its result is not kept
	ItemRefused   // its task has returned an error of typed.NewError below 500
	ItemExhausted // it has failed for good with any other error
)

// Entry is the state of one item.
type Entry struct {
	State ItemState
	Value []byte
}

// LoadBatch returns the batch of an EachStep. It is empty if tx fails.
func (s *Step) LoadBatch(tx *ringcore.Tx) *Batch {
	if s.Batch != nil { // a detached replay has no tx
		return s.Batch
	}
	return s.loadBatch(tx, tx.Map(ValuesMap))
}

// LoadBatchOf is LoadBatch for a store of OpenOf.
func (s *Step) LoadBatchOf(st *Store) *Batch { return s.loadBatch(st.tx, st.Values()) }

func (s *Step) loadBatch(tx *ringcore.Tx, values ringcore.Map) *Batch {
	if s.Batch == nil {
		s.Batch = &Batch{Step: s}
		stored, _ := values.Get(s.Batch.Key(recordSection))
		if err := json.Unmarshal(stored, &s.Batch.BatchRecord); err != nil {
			tx.Fail(Unreadable(s.Index))
		}
	}
	return s.Batch
}

// Store writes the batch's record.
func (b *Batch) Store(tx *ringcore.Tx) {
	encoded, err := json.Marshal(&b.BatchRecord)
	tx.Fail(err)
	tx.Map(ValuesMap).Put(b.Key(recordSection), encoded)
}

// Key returns the key of an entry in one of the batch's sections.
func (b *Batch) Key(section byte, numbers ...int64) []byte {
	key := append(stepKey(b.Step.Index), section)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, uint64(n))
	}
	return key
}

// NumberAt undoes key for the number at a place.
func NumberAt(key []byte, place int) int64 { return int64(binary.BigEndian.Uint64(key[5+8*place:])) }

// Unfinished counts the items without an outcome.
func (b *Batch) Unfinished() int { return b.Items - b.Succeeded - b.Failed }

// StoreChunk stores the next items, and returns about how many bytes that has written.
func (b *Batch) StoreChunk(tx *ringcore.Tx, encode func(item int) []byte) int {
	key := b.Key(itemSection, int64(b.Stored))
	var chunk []byte
	for ; b.Stored < b.Items && len(chunk) < chunkBytes; b.Stored++ {
		item := encode(b.Stored)
		b.Largest = max(b.Largest, len(item))
		chunk = binary.AppendUvarint(chunk, uint64(len(item)))
		chunk = append(chunk, item...)
	}
	tx.Map(ValuesMap).Put(key, chunk)
	return len(chunk) + len(tx.Key()) + 128
}

// itemsOf yields the items of a chunk, with their indexes.
func itemsOf(key, chunk []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		rest := chunk
		for i := int(NumberAt(key, 0)); ; i++ {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) || !yield(i, rest[n:][:size]) {
				return
			}
			rest = rest[n:][size:]
		}
	}
}

// LoadItem first looks into the latest chunk, since a search costs much more.
func (b *Batch) LoadItem(st *Store, index int) []byte {
	key := b.Key(itemSection, b.Pass.Chunk)
	chunk, _ := st.Values().Get(key)
	if item, found := findItem(key, chunk, index); found {
		return item
	}
	for key, chunk := range st.Values().Descend(b.Key(itemSection), b.Key(itemSection, int64(index)+1)) {
		if item, found := findItem(key, chunk, index); found {
			b.Pass.Chunk = max(b.Pass.Chunk, NumberAt(key, 0))
			return item
		}
	}
	st.tx.Fail(Unreadable(b.Step.Index))
	return nil
}

func findItem(key, chunk []byte, index int) (_ []byte, found bool) {
	for i, item := range itemsOf(key, chunk) {
		if i == index {
			return bytes.Clone(item), true
		}
	}
	return nil, false
}

// LoadItems returns the batch's items, which must all be stored. Only the first call needs tx.
func (b *Batch) LoadItems(tx *ringcore.Tx) [][]byte {
	if b.items != nil {
		return b.items
	}
	b.items = make([][]byte, 0, b.Items)
	for key, chunk := range tx.Map(ValuesMap).Ascend(b.Key(itemSection), b.Key(itemSection+1)) {
		for _, item := range itemsOf(key, bytes.Clone(chunk)) {
			b.items = append(b.items, item)
		}
	}
	if len(b.items) != b.Items {
		tx.Fail(Unreadable(b.Step.Index))
	}
	return b.items
}

// ItemID follows from the item's value, not from its place. After a restore the run may fetch its list again, and
// another item at the same place must not pass for a repeat.
func (b *Batch) ItemID(tx *ringcore.Tx, item int, encoded []byte) string {
	if !b.IDsByValue {
		return b.ID + "." + strconv.Itoa(item)
	}
	digest := Derive(string(encoded))
	return Derive(b.ID, digest, b.countEqualsBefore(tx, item, digest))
}

// countEqualsBefore returns how many earlier items have the same digest. It must have been called for all of those.
func (b *Batch) countEqualsBefore(tx *ringcore.Tx, item int, digest string) (n uint64) {
	values := tx.Map(ValuesMap)
	ofDigest := append(b.Key(digestSection), digest...)
	ofItem := b.Key(equalsSection, int64(item))
	if last, found := values.Get(ofDigest); found {
		if uint64(item) <= binary.BigEndian.Uint64(last) { // an earlier pass has counted them
			if stored, found := values.Get(ofItem); found {
				return binary.BigEndian.Uint64(stored)
			}
			return 0
		}
		n = binary.BigEndian.Uint64(last[8:]) + 1
		values.Put(ofItem, binary.BigEndian.AppendUint64(nil, n))
	}
	last := binary.BigEndian.AppendUint64(nil, uint64(item))
	values.Put(ofDigest, binary.BigEndian.AppendUint64(last, n))
	return n
}

func parseEntry(stored []byte) Entry {
	if len(stored) == 0 {
		return Entry{}
	}
	return Entry{State: ItemState(stored[0]), Value: stored[1:]}
}

// LoadEntry reads the state of an item.
func (b *Batch) LoadEntry(tx *ringcore.Tx, item int) Entry {
	stored, _ := tx.Map(ValuesMap).Get(b.Key(entrySection, int64(item)))
	return parseEntry(stored)
}

// StoreEntry writes the state of an item.
func (b *Batch) StoreEntry(tx *ringcore.Tx, item int, e Entry) {
	tx.Map(ValuesMap).Put(b.Key(entrySection, int64(item)), append([]byte{byte(e.State)}, e.Value...))
}

// EntriesFrom yields the entries of the items that have started. A value is valid for one iteration.
func (b *Batch) EntriesFrom(tx *ringcore.Tx, first int) iter.Seq2[int, Entry] {
	return func(yield func(int, Entry) bool) {
		for key, stored := range tx.Map(ValuesMap).Ascend(b.Key(entrySection, int64(first)), b.Key(entrySection, int64(b.Items))) {
			if !yield(int(NumberAt(key, 0)), parseEntry(stored)) {
				return
			}
		}
	}
}

// LoadEntries returns an entry for each item of a batch that has ended. Only the first call needs tx.
func (b *Batch) LoadEntries(tx *ringcore.Tx) []Entry {
	if b.entries == nil {
		b.entries = make([]Entry, b.Items)
		for i, e := range b.EntriesFrom(tx, 0) {
			b.entries[i] = Entry{State: e.State, Value: bytes.Clone(e.Value)}
		}
	}
	return b.entries
}

// ProblemOf returns the error of an item that has failed.
func (b *Batch) ProblemOf(e Entry) *typed.Problem {
	p := new(typed.Problem)
	if err := json.Unmarshal(e.Value, p); err != nil {
		return typed.ProblemOf(Unreadable(b.Step.Index))
	}
	return p
}

// FirstFailure returns the error of the first item in a state; nil if there is none.
func (b *Batch) FirstFailure(tx *ringcore.Tx, state ItemState) *typed.Problem {
	if b.Failed == 0 {
		return nil
	}
	for item, e := range b.EntriesFrom(tx, 0) {
		if e.State == state {
			p := b.ProblemOf(e)
			p.Detail = fmt.Sprintf("items[%d]: %s", item, p.Error())
			return p
		}
	}
	return nil
}
