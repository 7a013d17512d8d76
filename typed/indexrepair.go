package typed

import (
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/walk"
)

// A repair makes an index's entries equal its ledgers again, by mark and sweep. docs/maintainers/protocols/indexes.md
// has the steps.

func (x *indexer) repairMethods() Methods {
	return slices.Concat(
		x.repairPass(x.RepostMethod(), x.bucket, x.listLedger, x.repost),
		x.repairPass(x.SweepMethod(), index.Bucket, x.listUnconfirmed, x.sweep),
	)
}

// repairLister emits the visits that one key with maps needs. The keys of its items begin with appendOrdered of that key.
type repairLister func(tx *ringcore.Tx, r index.Repair, key []byte, emit func(ringcore.Item) error) error

// repairPass returns the coverage query and the command of a walk over a bucket.
func (x *indexer) repairPass(name, bucket string, list repairLister, visit func(*ringcore.Tx, index.Repair) error) Methods {
	run := func(tx *ringcore.Tx, args []byte) ([]byte, error) {
		r, err := x.currentRepair(tx, args)
		if err != nil {
			return nil, err
		}
		return nil, visit(tx, r)
	}
	listAll := func(tx *ringcore.Tx, args []byte, emit func(ringcore.Item) error) error {
		r, err := x.currentRepair(tx, args)
		if err != nil {
			return err
		}
		for in, key := range tx.MapOwners(bucket, nil) {
			if in != bucket {
				break
			}
			if err := list(tx, r, key, emit); err != nil {
				return err
			}
		}
		return tx.Err()
	}
	takes := parameterOf[index.Repair](nil)
	return Methods{{kind: command, name: name, takes: takes, run: run}, {kind: cover, name: name, takes: takes, cover: listAll}}
}

// currentRepair decodes the arguments. It fails for a repair that has ended, whose sweep would delete later entries.
func (x *indexer) currentRepair(tx *ringcore.Tx, args []byte) (index.Repair, error) {
	r, err := arguments[index.Repair](nil, args)
	switch {
	case err != nil:
		return r, err
	case !tx.Exact():
		return r, errBehind
	case r.Number == 0 || r.Number != tx.Capability(x.damaged):
		return r, ringcore.Errorf(ringcore.CodeUnavailable, "this node knows of no such repair of the index %q", x.Name)
	}
	return r, nil
}

func (x *indexer) listLedger(tx *ringcore.Tx, r index.Repair, key []byte, emit func(ringcore.Item) error) error {
	_, found := tx.Map(index.Ledgers).Of(x.bucket, key).Get([]byte(x.Name))
	it := ringcore.Item{Key: appendOrdered(nil, key), Deleted: !found}
	if found {
		it.Value = walk.Visit{Buckets: []string{x.bucket}, Key: key, Command: r.Body(x.RepostMethod())}.Encode()
	}
	return emit(it)
}

func (x *indexer) repost(tx *ringcore.Tx, r index.Repair) error {
	stored, _ := tx.Map(index.Ledgers).Get([]byte(x.Name))
	ledger, err := index.ParseLedger(stored)
	if err != nil {
		return err
	}
	x.post(tx, nil, ledger, r.Number)
	return tx.Err()
}

func (x *indexer) listUnconfirmed(tx *ringcore.Tx, r index.Repair, term []byte, emit func(ringcore.Item) error) error {
	for entry, value := range tx.Map(index.Entries(x.Name, x.Version)).Of(index.Bucket, term).Ascend(nil, nil) {
		confirmed := index.ParseEntry(value).Repair == r.Number
		it := ringcore.Item{Key: append(appendOrdered(nil, term), entry...), Deleted: confirmed}
		if !confirmed {
			r.Entry = entry
			it.Value = walk.Visit{Buckets: []string{index.Bucket}, Key: term, Command: r.Body(x.SweepMethod())}.Encode()
		}
		if err := emit(it); err != nil {
			return err
		}
	}
	return nil
}

// sweep reads the entry again, since a post may have confirmed it after the listing.
func (x *indexer) sweep(tx *ringcore.Tx, r index.Repair) error {
	entries := tx.Map(index.Entries(x.Name, x.Version))
	if value, _ := entries.Get(r.Entry); index.ParseEntry(value).Repair != r.Number {
		entries.Delete(r.Entry)
	}
	return tx.Err()
}
