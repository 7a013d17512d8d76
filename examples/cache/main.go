// Cache is a cache in the memory of all nodes: values with a time to live, one copy of each. A node that goes
// takes its share along, which is a miss and no error.
package main

import (
	"bytes"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes"
)

// entry is what is kept under a key.
type entry struct {
	Value   string
	Expires time.Time
}

type set struct {
	Value   string `json:"value"`
	Seconds int32  `json:"seconds"` // to live
}

// None of the commands reads what it replaces, so that another node can stand in for one
// that is down.
var (
	setKey  = typed.Command[set, struct{}]{Service: "cache", Name: "set", Blind: true}
	dropKey = typed.Command[struct{}, struct{}]{Service: "cache", Name: "drop", Blind: true}
	getKey  = typed.Query[struct{}, string]{Service: "cache", Name: "get"}

	entries typed.Records[entry]
)

// cache is a ringcore.Expirer, so the toolkit removes the entries whose time is over.
type cache struct{ typed.BlindMethods }

func (cache) Expires(r ringcore.Record) time.Time {
	e, _ := entries.Parse(r.Value) // one that does not parse stays
	return e.Expires
}

func (c cache) Expire(r ringcore.Record, now time.Time) ringcore.Record {
	if at := c.Expires(r); at.IsZero() || at.After(now) {
		r.Value = bytes.Clone(r.Value)
		return r
	}
	return ringcore.Record{Stamp: r.Stamp, Flags: vnodes.FlagTombstone}
}

var services = []ringcore.Service{{Name: "cache", N: 1, New: func(ringcore.Partition) ringcore.Vnode {
	return cache{typed.BlindMethods{Methods: typed.Methods{setKey.By(onSet), dropKey.By(onDrop), getKey.By(onGet)}}}
}}}

func main() { cli.Main(ringcore.Config{Services: services, WithoutKV: true, Storage: "memory"}) }

func onSet(tx *ringcore.Tx, a set) (struct{}, error) {
	return struct{}{}, entries.Put(tx, tx.Key(), entry{a.Value, tx.Now().Add(time.Duration(a.Seconds) * time.Second)})
}

func onDrop(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
	tx.Delete(tx.Key())
	return struct{}{}, nil
}

func onGet(tx *ringcore.Tx, _ struct{}) (string, error) {
	e, ok, err := entries.Get(tx, tx.Key())
	if err == nil && (!ok || tx.Passed(e.Expires)) {
		return "", ringcore.Errorf(ringcore.CodeNotFound, "not in the cache")
	}
	return e.Value, err
}
