package inspect

import (
	"bytes"
	"log/slog"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

const (
	maxKept        = 256 << 20 // bytes in one records
	recordOverhead = 64
)

var errTooLarge = wire.Errorf(wire.TooLarge, "not checked: the key's maps, or the states of its partition, take over %d MiB", maxKept>>20)

// records are kept in key order. Once they have outgrown maxKept, reading them fails.
type records struct {
	all  []record
	size int
}

type record struct{ key, value []byte }

func (r *records) add(key, value []byte) {
	if r.size <= maxKept {
		r.size += len(key) + len(value) + recordOverhead
		r.all = append(r.all, record{bytes.Clone(key), bytes.Clone(value)})
	}
}

// scan is a maps.Records.
func (r *records) scan(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	if r.size > maxKept {
		return errTooLarge
	}
	i, _ := slices.BinarySearchFunc(r.all, from, func(r record, key []byte) int { return bytes.Compare(r.key, key) })
	part := slices.All(r.all[i:])
	if descending {
		part = slices.Backward(r.all[:i])
	}
	for _, kept := range part {
		if !bytes.HasPrefix(kept.key, prefix) || !fn(kept.key, vnodes.Record{Value: kept.value}) {
			break
		}
	}
	return nil
}

// keyCopy is the bridge.Host of a read-only Tx on copied records.
type keyCopy struct {
	bridge.Host[vnodes.Record] // nil: a check calls none of the methods that are left out

	states, maps       records
	dropsUnknownFields bool
	capability         func(name string) int
	warn               func(subject, text string)

	run    txstate.RunCheck
	handle bridge.Tx[vnodes.Record]
}

func (k *keyCopy) tx(service string, p ring.Partition, o hidden.Owner) *vnodes.Tx {
	*k.handle.Call() = bridge.Call[vnodes.Record]{Host: k, Service: service, Partition: p, Bucket: o.Bucket, Key: o.Key, RunCheck: &k.run}
	return (*vnodes.Tx)(&k.handle)
}

func (k *keyCopy) Record(key []byte) (r vnodes.Record, found bool, err error) {
	among := &k.states
	if hidden.Is(key) {
		among = &k.maps
	}
	err = among.scan(nil, key, false, func(at []byte, first vnodes.Record) bool {
		found = bytes.Equal(at, key)
		if found {
			r = first
			r.Stamp = statebucket.Shown(r.Stamp)
		}
		return false
	})
	return r, found, err
}

func (k *keyCopy) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return k.states.scan(nil, from, false, func(key []byte, r vnodes.Record) bool {
		r.Stamp = statebucket.Shown(r.Stamp)
		return fn(key, r)
	})
}

func (k *keyCopy) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	owner := hidden.Owner{Bucket: bucket, Key: key}
	return &maps.Map{Tx: (*vnodes.Tx)(&k.handle), Records: maps.RecordsFunc(k.maps.scan), Clock: maps.ClockFunc(passed), Owner: owner, Name: name}, nil
}

func (k *keyCopy) Held(key []byte) (vnodes.Record, bool, error) { return k.Record(key) }

func (*keyCopy) Settled() uint64          { return 0 }
func (*keyCopy) Exact() bool              { return true }
func (*keyCopy) Now() time.Time           { return time.Now() }
func (*keyCopy) Passed(at time.Time) bool { return passed(at) }
func (*keyCopy) Logger() *slog.Logger     { return slog.New(slog.DiscardHandler) }

func (k *keyCopy) Capability(name string) int { return k.capability(name) }

func (k *keyCopy) DropsUnknownFields() bool { return k.dropsUnknownFields }

func (k *keyCopy) Warn(w bridge.Warning) { k.warn(w.Kind+" "+w.Subject, w.Text) }

func passed(at time.Time) bool { return !time.Now().Before(at) }
