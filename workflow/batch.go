package workflow

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"iter"
	"strconv"
	"time"

	"github.com/ringcore/ringcore"
)

// A batch lies in valuesMap, so it goes with its journal. Each key is that of its step, a section, and big-endian numbers:
//
//	'b'                     the batchRecord, as JSON
//	'd' digest              of the started items with that digest: the last u64, and how many came before it u64
//	'e' item u64            how many equal items come before it u64; absent if none
//	'i' first u64           a chunk of items, each a uvarint length and that many bytes
//	'o' item u64            an entry: itemState u8 | the result or the typed.Problem, as JSON
//	'w' due u64, item u64   the typed.Try that waits for that time, as JSON
const (
	recordSection  = 'b'
	digestSection  = 'd'
	equalsSection  = 'e'
	itemSection    = 'i'
	entrySection   = 'o'
	waitingSection = 'w'
)

const (
	chunkBytes = 4 << 10
	// itemBytesPerTurn is more than bytesPerTurn, since a turn that stores so many items writes no result.
	itemBytesPerTurn = 1 << 20
)

// batchRecord is the state of a batch. Its size does not depend on the number of items.
type batchRecord struct {
	ID     string        `json:"id"` // from which those of the items follow
	AtOnce int           `json:"at_once"`
	Gap    time.Duration `json:"gap,omitzero"` // between two starts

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

	Pass pass `json:"pass"`
}

// pass is one way through the items. A retry of the run begins another. Times count microseconds since 1970.
type pass struct {
	Repeats  bool  `json:"repeats,omitzero"` // it is not the first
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
}

// batch is a batchRecord with what one turn has read of it.
type batch struct {
	batchRecord
	step *step

	items   [][]byte // see loadItems
	entries []entry  // see loadEntries
}

// itemState is how far an item has come. The numbers are stored.
type itemState byte

const (
	itemPending itemState = iota // it has not started, waits for another try, or was cancelled
	itemRunning
	itemSucceeded
	itemDropped   // it has succeeded, and its result is not kept
	itemRefused   // its task has returned an error of typed.NewError below 500
	itemExhausted // it has failed for good with any other error
)

// entry is the state of one item.
type entry struct {
	state itemState
	value []byte
}

// loadBatch returns the batch of an eachStep. It is empty if tx fails.
func (s *step) loadBatch(tx *ringcore.Tx) *batch {
	if s.batch == nil {
		s.batch = &batch{step: s}
		stored, _ := tx.Map(valuesMap).Get(s.batch.key(recordSection))
		if err := json.Unmarshal(stored, &s.batch.batchRecord); err != nil {
			tx.Fail(unreadable(s.index))
		}
	}
	return s.batch
}

func (b *batch) store(tx *ringcore.Tx) {
	encoded, err := json.Marshal(&b.batchRecord)
	tx.Fail(err)
	tx.Map(valuesMap).Put(b.key(recordSection), encoded)
}

func (b *batch) key(section byte, numbers ...int64) []byte {
	key := append(stepKey(b.step.index), section)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, uint64(n))
	}
	return key
}

// numberAt undoes key for the number at a place.
func numberAt(key []byte, place int) int64 { return int64(binary.BigEndian.Uint64(key[5+8*place:])) }

// unfinished counts the items without an outcome.
func (b *batch) unfinished() int { return b.Items - b.Succeeded - b.Failed }

// storeChunk stores the next items, and returns about how many bytes that has written.
func (b *batch) storeChunk(tx *ringcore.Tx, encode func(item int) []byte) int {
	key := b.key(itemSection, int64(b.Stored))
	var chunk []byte
	for ; b.Stored < b.Items && len(chunk) < chunkBytes; b.Stored++ {
		item := encode(b.Stored)
		b.Largest = max(b.Largest, len(item))
		chunk = binary.AppendUvarint(chunk, uint64(len(item)))
		chunk = append(chunk, item...)
	}
	tx.Map(valuesMap).Put(key, chunk)
	return len(chunk) + len(tx.Key()) + 128
}

// itemsOf yields the items of a chunk, with their indexes.
func itemsOf(key, chunk []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		rest := chunk
		for i := int(numberAt(key, 0)); ; i++ {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) || !yield(i, rest[n:][:size]) {
				return
			}
			rest = rest[n:][size:]
		}
	}
}

// loadItem first looks into the latest chunk, since a search costs much more.
func (b *batch) loadItem(tx *ringcore.Tx, index int) []byte {
	key := b.key(itemSection, b.Pass.Chunk)
	chunk, _ := tx.Map(valuesMap).Get(key)
	if item, found := findItem(key, chunk, index); found {
		return item
	}
	for key, chunk := range tx.Map(valuesMap).Descend(b.key(itemSection), b.key(itemSection, int64(index)+1)) {
		if item, found := findItem(key, chunk, index); found {
			b.Pass.Chunk = max(b.Pass.Chunk, numberAt(key, 0))
			return item
		}
	}
	tx.Fail(unreadable(b.step.index))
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

// loadItems is for a batch whose items are all stored. Only the first call needs tx.
func (b *batch) loadItems(tx *ringcore.Tx) [][]byte {
	if b.items != nil {
		return b.items
	}
	b.items = make([][]byte, 0, b.Items)
	for key, chunk := range tx.Map(valuesMap).Ascend(b.key(itemSection), b.key(itemSection+1)) {
		for _, item := range itemsOf(key, bytes.Clone(chunk)) {
			b.items = append(b.items, item)
		}
	}
	if len(b.items) != b.Items {
		tx.Fail(unreadable(b.step.index))
	}
	return b.items
}

// itemID follows from the item's value, not from its place. After a restore the run may fetch its list again, and
// another item at the same place must not pass for a repeat.
func (b *batch) itemID(tx *ringcore.Tx, item int, encoded []byte) string {
	if !b.IDsByValue {
		return b.ID + "." + strconv.Itoa(item)
	}
	digest := derive(string(encoded))
	return derive(b.ID, digest, b.countEqualsBefore(tx, item, digest))
}

// countEqualsBefore returns how many earlier items have the same digest. It must have been called for all of those.
func (b *batch) countEqualsBefore(tx *ringcore.Tx, item int, digest string) (n uint64) {
	values := tx.Map(valuesMap)
	ofDigest := append(b.key(digestSection), digest...)
	ofItem := b.key(equalsSection, int64(item))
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

func parseEntry(stored []byte) entry {
	if len(stored) == 0 {
		return entry{}
	}
	return entry{state: itemState(stored[0]), value: stored[1:]}
}

func (b *batch) loadEntry(tx *ringcore.Tx, item int) entry {
	stored, _ := tx.Map(valuesMap).Get(b.key(entrySection, int64(item)))
	return parseEntry(stored)
}

func (b *batch) storeEntry(tx *ringcore.Tx, item int, e entry) {
	tx.Map(valuesMap).Put(b.key(entrySection, int64(item)), append([]byte{byte(e.state)}, e.value...))
}

// entriesFrom yields the entries of the items that have started. A value is valid for one iteration.
func (b *batch) entriesFrom(tx *ringcore.Tx, first int) iter.Seq2[int, entry] {
	return func(yield func(int, entry) bool) {
		for key, stored := range tx.Map(valuesMap).Ascend(b.key(entrySection, int64(first)), b.key(entrySection, int64(b.Items))) {
			if !yield(int(numberAt(key, 0)), parseEntry(stored)) {
				return
			}
		}
	}
}

// loadEntries returns an entry for each item of a batch that has ended. Only the first call needs tx.
func (b *batch) loadEntries(tx *ringcore.Tx) []entry {
	if b.entries == nil {
		b.entries = make([]entry, b.Items)
		for i, e := range b.entriesFrom(tx, 0) {
			b.entries[i] = entry{state: e.state, value: bytes.Clone(e.value)}
		}
	}
	return b.entries
}

func (b *batch) status(tx *ringcore.Tx) *BatchStatus {
	p := &b.Pass
	status := &BatchStatus{Items: b.Items, Succeeded: b.Succeeded, Failed: b.Failed, Running: p.Running, Retrying: p.Waiting, LastError: p.LastError}
	if p.PausedUntil != 0 && b.step.progress == open && !tx.Passed(timeOf(p.PausedUntil)) {
		status.PausedUntil = timeOf(p.PausedUntil)
	}
	return status
}
