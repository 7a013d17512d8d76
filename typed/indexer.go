package typed

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/internal/services/walk"
)

// Limits of a key's terms. They are checked in its own command, so that no post can fail for its size.
const (
	maxTerms    = 100
	maxTermText = 1 << 10
	maxEntryKey = 4002
)

// indexer keeps one index up to date.
type indexer struct {
	index.ID
	bucket   string
	damaged  string // ID.Damaged, which is slow to compute
	complete string // ID.Complete, likewise
	state    storing
	terms    func(stored []byte) ([]Term, error)
}

// DeclaredIndexes calls the function each with the name and version of every [Index] in m. A node calls it at its
// start.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) DeclaredIndexes(each func(name string, version uint)) {
	for _, x := range m.indexers() {
		each(x.Name, x.Version)
	}
}

func (m Methods) indexers() (all []*indexer) {
	for i := range m {
		if m[i].index != nil {
			all = append(all, m[i].index)
		}
	}
	return all
}

// checkTerms fails for a state that would keep an index from being filled.
func (m Methods) checkTerms(key, state []byte) error {
	for _, x := range m.indexers() {
		if _, err := x.ledgerOf(key, present(state, true)); err != nil {
			return err
		}
	}
	return nil
}

// checkBucket fails if f is an index that would refuse every command.
func (m Methods) checkBucket(f *Method) error {
	if f.index == nil {
		return nil
	}
	for i := range m {
		if m[i].kind == command && m[i].endpoint != nil && m[i].endpoint().Call.Bucket == f.index.bucket {
			return nil
		}
	}
	return fmt.Errorf("the index %q is for the bucket %q, and no command is: give all of them the same Bucket", f.name, f.index.bucket)
}

// withIndexes has the commands of m update its indexes, and adds the methods that fill and repair them.
func (m Methods) withIndexes() Methods {
	indexers := m.indexers()
	if len(indexers) == 0 {
		return m
	}
	for i := range m {
		if m[i].kind == command {
			m[i].run = indexing(indexers, m[i].run)
		}
	}
	for _, x := range indexers {
		fill := func(tx *ringcore.Tx, _ []byte) ([]byte, error) { return nil, x.update(tx, nil) }
		m = append(m,
			Method{kind: command, name: x.FillMethod(), builtin: true, takes: parameterOf[struct{}](nil), run: fill},
			Method{kind: cover, name: x.FillMethod(), takes: parameterOf[struct{}](nil), cover: x.listOutdated})
		m = append(m, x.repairMethods().Builtin()...)
	}
	return m
}

// indexing returns a command that runs another, and updates the indexes if that has changed the key's state. It looks
// at the record, so it also sees what Records, tx.Delete and tx.Purge do.
func indexing(indexers []*indexer, run func(*ringcore.Tx, []byte) ([]byte, error)) func(*ringcore.Tx, []byte) ([]byte, error) {
	return func(tx *ringcore.Tx, args []byte) ([]byte, error) {
		before, existed := peek(tx, tx.Key())
		reply, err := run(tx, args)
		if err != nil {
			return nil, err
		}
		if after, exists := peek(tx, tx.Key()); existed == exists && bytes.Equal(before, after) {
			return reply, nil
		}
		for _, x := range indexers {
			if err := x.update(tx, before); err != nil {
				return nil, err
			}
		}
		return reply, nil
	}
}

// updateIndexes follows a command of the toolkit that has changed the key's state.
func (m Methods) updateIndexes(tx *ringcore.Tx) error {
	for _, x := range m.indexers() {
		if x.bucket != tx.Bucket() {
			continue
		}
		if err := x.update(tx, nil); err != nil {
			return err
		}
	}
	return tx.Err()
}

// update posts the difference between the key's ledger and its state. The state before the command would not do in the
// ledger's place: a release without the index may have written it. So that state, if given, is only for a warning.
func (x *indexer) update(tx *ringcore.Tx, before []byte) error {
	if tx.Bucket() != x.bucket {
		return x.refusal("it is for the bucket %q, and the command has %.100q: give all of them the same Bucket", x.bucket, tx.Bucket())
	}
	state := present(peek(tx, tx.Key())) // another bucket's state counts as none
	wanted, err := x.ledgerOf(tx.Key(), state)
	if err != nil {
		return err
	}
	ledgers := tx.Map(index.Ledgers)
	stored, _ := ledgers.Get([]byte(x.Name))
	posted, err := index.ParseLedger(stored)
	if err != nil || slices.Equal(posted, wanted) {
		return err
	}
	x.warnIfOutdated(tx, posted, before)
	x.post(tx, posted, wanted, tx.Capability(x.damaged))
	if len(wanted) == 0 {
		ledgers.Delete([]byte(x.Name))
	} else {
		ledgers.Put([]byte(x.Name), wanted.Encode())
	}
	return tx.Err()
}

// warnIfOutdated warns if an index that counts as complete has listed the key under other terms than its state had.
func (x *indexer) warnIfOutdated(tx *ringcore.Tx, posted index.Ledger, state []byte) {
	if len(state) == 0 || tx.Capability(x.complete) == 0 {
		return
	}
	if fitting, err := x.ledgerOf(tx.Key(), state); err == nil && !slices.Equal(fitting, posted) {
		tx.Warn(ringcore.Warning{Kind: "index_outdated", Subject: x.Name, Text: fmt.Sprintf("the index %q has listed the key under other terms "+
			"than its function gives, and may do so for other keys: raise its Version whenever the function changes", x.Name)})
	}
}

// leaveFormerIndexes takes a purged key out of the indexes that only other releases declare.
func (m Methods) leaveFormerIndexes(tx *ringcore.Tx) error {
	ledgers := tx.Map(index.Ledgers)
	former := make(map[string][]byte)
	for name, stored := range ledgers.Ascend(nil, nil) {
		former[string(name)] = bytes.Clone(stored)
	}
	for _, x := range m.indexers() {
		delete(former, x.Name)
	}
	for name, stored := range former {
		posted, err := index.ParseLedger(stored)
		if err != nil {
			return err
		}
		x := indexer{ID: index.ID{Service: tx.Service(), Name: name}}
		x.post(tx, posted, nil, 0)
		ledgers.Delete([]byte(name))
	}
	return tx.Err()
}

// post sends what takes the key's entries from one ledger to another, or fails tx.
func (x *indexer) post(tx *ringcore.Tx, from, to index.Ledger, repair int) {
	for _, post := range index.Posts(x.Name, string(tx.Key()), from, to) {
		post.Repair = repair
		body, err := encode(nil, index.PostMethod, post)
		tx.Fail(err)
		tx.Send(x.Service, index.Bucket, []byte(post.Term), body)
	}
}

// present returns nil only for a state that does not exist. A codec may write a value as no bytes, as protobuf does.
func present(state []byte, exists bool) []byte {
	if exists && state == nil {
		return []byte{}
	}
	return state
}

// ledgerOf returns the entries that a key should have. state is nil if it has none.
func (x *indexer) ledgerOf(key, state []byte) (_ index.Ledger, err error) {
	if state == nil {
		return nil, nil
	}
	defer func() {
		if p := recover(); p != nil { // it would end the listing of all other keys
			err = x.refusal("its function has panicked: %v", p)
		}
	}()
	terms, err := x.terms(state)
	if err != nil && len(state) == 0 { // an empty record that is no value of the codec
		return nil, nil
	}
	if err != nil {
		return nil, x.refusal("%v: declare it with the type of the service's state", err)
	}
	if len(terms) > maxTerms {
		return nil, x.refusal("the key has %d terms, and %d are allowed: return fewer", len(terms), maxTerms)
	}
	var listings []index.Listing
	for _, t := range terms {
		if t.Text == "" {
			continue
		}
		if len(t.Text) > maxTermText || len(index.EntryKey(t.Order, string(key))) > maxEntryKey {
			return nil, x.refusal("the term %.40q is too long: shorten its Text to 1 KiB, and its Order to 4,000 bytes with the key", t.Text)
		}
		listings = append(listings, index.Listing{Version: x.Version, Term: t.Text, Order: t.Order})
	}
	return index.NewLedger(listings), nil
}

func (x *indexer) refusal(format string, args ...any) error {
	return ringcore.Errorf(wire.ServiceError, "the index %q: "+format, append([]any{x.Name}, args...)...)
}

// postMethod is the command by which a term takes a post. Every service has it, so a release that does not declare an
// index still takes the posts of one that does.
var postMethod = Method{kind: command, name: index.PostMethod, internal: true, builtin: true, takes: parameterOf[index.Post](nil), run: by(nil, onPost)}

// onPost counts how often each entry was added and removed. Each post runs once, so the sum is right in whichever order
// they run, as when an operator has parked one and retries it.
func onPost(tx *ringcore.Tx, post index.Post) (struct{}, error) {
	entries := tx.Map(index.Entries(post.Index, post.Version))
	for _, entry := range post.Add {
		countEntry(entries, entry, 1, post.Repair)
	}
	for _, entry := range post.Remove {
		countEntry(entries, entry, -1, post.Repair)
	}
	return struct{}{}, tx.Err()
}

func countEntry(entries ringcore.Map, key []byte, change int64, repair int) {
	value, _ := entries.Get(key)
	entry := index.ParseEntry(value).Changed(change, repair)
	if entry.Count == 0 {
		entries.Delete(key)
	} else {
		entries.Put(key, entry.Encode())
	}
}

// listOutdated emits a walk.Visit for each key whose ledger does not fit its state. Other keys are deleted items, which
// show that the scan makes progress. The keys of the items rise:
//
//	1 | key   a key with state
//	2 | key   a key without, which may still have a ledger
func (x *indexer) listOutdated(tx *ringcore.Tx, _ []byte, emit func(ringcore.Item) error) (err error) {
	if !tx.Exact() {
		return errBehind
	}
	tx.Ascend(nil, func(key []byte, r ringcore.Record) bool {
		if x.covers(r) {
			err = emit(x.itemOf(tx, 1, key, present(r.Value, true)))
		}
		return err == nil
	})
	for bucket, key := range tx.MapOwners(x.bucket, nil) {
		if err != nil || bucket != x.bucket {
			break
		}
		it := ringcore.Item{Key: append([]byte{2}, key...), Deleted: true}
		if r, found := tx.Record(key); !found || !x.covers(r) {
			it = x.itemOf(tx, 2, key, nil)
		}
		err = emit(it)
	}
	return err
}

// covers reports whether r is a state that the index lists.
func (x *indexer) covers(r ringcore.Record) bool {
	return !r.Deleted() && !statebucket.Foreign(statebucket.Stored(r.Stamp), x.bucket)
}

func (x *indexer) itemOf(tx *ringcore.Tx, part byte, key, state []byte) ringcore.Item {
	it := ringcore.Item{Key: append([]byte{part}, key...)}
	stored, _ := tx.Map(index.Ledgers).Of(x.bucket, key).Get([]byte(x.Name))
	wanted, err := x.ledgerOf(key, state) // the visit fails with the same error, and names the key
	it.Deleted = err == nil && bytes.Equal(stored, wanted.Encode())
	if !it.Deleted {
		it.Value = walk.Visit{Buckets: []string{x.bucket}, Key: key, Command: x.FillBody()}.Encode()
	}
	return it
}
