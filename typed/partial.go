package typed

import (
	"bytes"
	"errors"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// An aggregate travels as a coverage query, whose header has the mark ByRange or ByRecord.
//
// The value of an item is a partial result or a failure. Failures travel as items because coverage
// takes a vnode's error for that of a replica, and reports only a missing partition.
//
//	u8 code | uvarint len, result or message | by record: u8 record flags, rest: record value
//
// The key of a range's item is rangeKey and the range's last key. So if a replica fails, the next
// one continues behind the last range that was counted.
const (
	rangeKey   = "\x01"
	failureKey = "\xff" // after all ranges, so that a resumed query does not skip it

	// The keys that a keyReader selects are a single range, which ends after all keys in UTF-8. The items that show its
	// progress come before all ranges, so that the next replica begins anew.
	selectedKey = rangeKey + "\xff"
	progressKey = "\x00"
)

// The limits of a range keep its result within a frame, and show that a long scan makes progress.
const (
	rangeRecords = 8192
	rangeBytes   = 1 << 20
)

var errInexact = ringcore.Errorf(wire.NotReadable, "this replica may lack acknowledged writes")

// accumulator is one run of an Aggregate at a vnode, without its types.
type accumulator struct {
	ofMaps bool // see keyReader
	// narrow returns the keys that a keyReader selects, and adds the result of all others.
	narrow func(*ringcore.Tx) (keys []string, known bool)
	scan   func(tx *ringcore.Tx, from []byte) iter.Seq2[[]byte, bool] // see keyReader.ScanKeys

	add  func(tx *ringcore.Tx, key []byte, r ringcore.Record) error
	take func(*ringcore.Tx) (result []byte, ok bool, err error) // of the records since the last take; false if none counts
}

// accumulator begins the aggregate that r calls.
func (r *request) accumulator() (accumulator, error) {
	args, err := r.encoded()
	if err != nil {
		return accumulator{}, err
	}
	return r.accumulate(args)
}

// aggregateRanges answers the form ByRange.
func (r *request) aggregateRanges(tx *ringcore.Tx, emit func(ringcore.Item) error) error {
	acc, err := r.accumulator()
	switch {
	case err != nil:
		return emit(failedRange(err))
	case !tx.Exact() && acc.ofMaps: // only another replica can help: see aggregateRecords
		return errBehind
	case !tx.Exact():
		return emit(failedRange(errInexact))
	}
	var from []byte
	if last, resumed := bytes.CutPrefix(tx.After(), []byte(rangeKey)); resumed {
		from = append(bytes.Clone(last), 0)
	}
	if acc.ofMaps && from == nil {
		keys, known := acc.narrow(tx)
		if known {
			return acc.aggregateKeys(tx, keys, emit)
		}
	}
	if acc.ofMaps {
		return acc.aggregateScan(tx, from, emit)
	}
	for {
		last, more, err := acc.addRange(tx, from)
		switch {
		case tx.Err() != nil:
			return tx.Err()
		case err != nil:
			return emit(failedRange(err))
		}
		if err := emit(acc.takeRange(tx, last)); err != nil || !more {
			return err
		}
		from = append(last, 0)
	}
}

// takeRange returns the item of the range that ends with the key last.
func (acc accumulator) takeRange(tx *ringcore.Tx, last []byte) ringcore.Item {
	result, ok, err := acc.take(tx)
	return ringcore.Item{Key: append([]byte(rangeKey), last...), Value: partial(result, err), Deleted: !ok}
}

// aggregateScan answers the form ByRange from the scan of a keyReader. A range also ends wherever that shows its progress.
func (acc accumulator) aggregateScan(tx *ringcore.Tx, from []byte, emit func(ringcore.Item) error) error {
	var last []byte
	records := 0
	for key, worthReading := range acc.scan(tx, from) {
		var err error
		if worthReading {
			err = acc.add(tx, key, ringcore.Record{})
		}
		switch {
		case tx.Err() != nil:
			return tx.Err()
		case err != nil:
			return emit(failedRange(err))
		}
		last = append(last[:0], key...)
		records++
		if records == rangeRecords || !worthReading {
			records = 0
			if err := emit(acc.takeRange(tx, last)); err != nil {
				return err
			}
		}
	}
	if records == 0 || tx.Err() != nil {
		return tx.Err()
	}
	return emit(acc.takeRange(tx, last))
}

// aggregateKeys answers the form ByRange from the keys that narrow has returned.
func (acc accumulator) aggregateKeys(tx *ringcore.Tx, keys []string, emit func(ringcore.Item) error) error {
	for i, key := range keys {
		err := acc.add(tx, []byte(key), ringcore.Record{})
		switch {
		case tx.Err() != nil:
			return tx.Err()
		case err != nil:
			return emit(failedRange(err))
		case (i+1)%rangeRecords == 0:
			if err := emit(ringcore.Item{Key: []byte(progressKey + key), Deleted: true}); err != nil {
				return err
			}
		}
	}
	result, _, err := acc.take(tx)
	return emit(ringcore.Item{Key: []byte(selectedKey), Value: partial(result, err)})
}

func failedRange(err error) ringcore.Item {
	return ringcore.Item{Key: []byte(failureKey), Value: partial(nil, err)}
}

// addRange adds the records of the range that starts at from, and returns its last key.
func (acc accumulator) addRange(tx *ringcore.Tx, from []byte) (last []byte, more bool, err error) {
	records := 0
	size := 0
	last = bytes.Clone(from)
	tx.Ascend(from, func(key []byte, r ringcore.Record) bool {
		size += len(key) + len(r.Value)
		more = records == rangeRecords || records > 0 && size > rangeBytes
		if more {
			return false
		}
		records++
		last = append(last[:0], key...)
		if !r.Deleted() {
			err = acc.add(tx, key, r)
		}
		return err == nil
	})
	return last, more, err
}

// aggregateRecords answers the form ByRecord.
func (r *request) aggregateRecords(tx *ringcore.Tx, emit func(ringcore.Item) error) error {
	acc, err := r.accumulator()
	if err != nil {
		return err
	}
	if acc.ofMaps { // entries show no stamps, so the answers of replicas cannot be merged
		return errBehind
	}
	tx.Ascend(tx.After(), func(key []byte, record ringcore.Record) bool {
		err = emit(acc.item(tx, key, record))
		return err == nil
	})
	return err
}

// item is the result for one record. If the record does not count, the item is deleted, which
// hides older versions on other replicas. tx takes the warnings, and may be nil.
func (acc accumulator) item(tx *ringcore.Tx, key []byte, r ringcore.Record) ringcore.Item {
	var failed error
	if !r.Deleted() {
		failed = acc.add(tx, key, r)
	}
	result, ok, err := acc.take(tx)
	value := append(partial(result, errors.Join(failed, err)), byte(r.Flags))
	return ringcore.Item{Key: key, Stamp: r.Stamp, Deleted: !ok && failed == nil, Value: append(value, r.Value...)}
}

// mergeRecords returns the item of the merged records of a and b.
func (r *request) mergeRecords(merger ringcore.Merger, a, b ringcore.Item) (ringcore.Item, error) {
	acc, err := r.accumulator()
	if err != nil {
		return b, err
	}
	var records [2]ringcore.Record
	for i, it := range []ringcore.Item{a, b} {
		_, rest, _ := parsePartial(it.Value) // only the merged record's failure counts
		if len(rest) == 0 {
			return b, wire.ErrBody
		}
		records[i] = ringcore.Record{Stamp: it.Stamp, Flags: vnodes.RecordFlags(rest[0]), Value: rest[1:]}
	}
	return acc.item(nil, a.Key, merger.Merge(a.Key, records[0], records[1])), nil
}

// partial encodes a result, or err if that is not nil.
func partial(result []byte, err error) []byte {
	code := wire.OK
	if err != nil {
		e, _ := errors.AsType[*wire.Error](wire.EncodeService(err)) // it has one
		code = e.Code
		result = []byte(e.Message)
	}
	return wire.AppendBytes([]byte{byte(code)}, result)
}

// parsePartial decodes what partial has encoded, and returns the bytes after it.
func parsePartial(b []byte) (result, rest []byte, err error) {
	result, rest, ok := wire.CutBytes(b[min(len(b), 1):])
	switch {
	case !ok:
		return nil, nil, wire.ErrBody
	case wire.Code(b[0]) != wire.OK:
		return nil, rest, &ringcore.Error{Code: wire.Code(b[0]), Message: string(result)}
	}
	return result, rest, nil
}
