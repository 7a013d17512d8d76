// Cache is a cache in the memory of all nodes: values with a time to live, one copy of each. A node that goes
// takes its share along, which is a miss and no error.
package main

import (
	"context"
	"log"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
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
	expired = typed.Cover[struct{}, struct{}]{Service: "cache", Name: "expired"}

	entries typed.Records[entry]
)

// service is the cache with a clock: that of the node where a key lives counts.
func service(now func() time.Time) ringcore.Service {
	onSet := func(tx *ringcore.Tx, a set) (struct{}, error) {
		return struct{}{}, entries.Put(tx, tx.Key(), entry{a.Value, now().Add(time.Duration(a.Seconds) * time.Second)})
	}
	onDrop := func(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
		tx.Delete(tx.Key())
		return struct{}{}, nil
	}
	onGet := func(tx *ringcore.Tx, _ struct{}) (string, error) {
		e, ok, err := entries.Get(tx, tx.Key())
		if err == nil && (!ok || now().After(e.Expires)) {
			err = ringcore.Errorf(ringcore.CodeNotFound, "not in the cache")
		}
		return e.Value, err
	}
	onExpired := func(_ struct{}, _ []byte, r ringcore.Record) (struct{}, bool, error) {
		e, err := entries.Parse(r.Value)
		return struct{}{}, now().After(e.Expires), err
	}
	return ringcore.Service{Name: "cache", N: 1, New: func(ringcore.Partition) ringcore.Vnode {
		return typed.BlindMethods{Methods: typed.Methods{setKey.By(onSet), dropKey.By(onDrop), getKey.By(onGet), expired.By(onExpired)}}
	}}
}

// sweep drops what has expired, and says how much that was. Who sets a key at the same
// moment may lose it, as of any cache.
func sweep(ctx context.Context, on typed.Caller) (int, error) {
	all, err := expired.All(ctx, on, struct{}{})
	if err != nil {
		return 0, err
	}
	for i, it := range all {
		if _, err := dropKey.Do(ctx, on, it.Key, struct{}{}); err != nil {
			return i, err
		}
	}
	return len(all), nil
}

func main() {
	cli.Program{
		Config: ringcore.Config{Services: []ringcore.Service{service(time.Now)}, WithoutKV: true, Storage: "memory"},
		Run:    sweepEveryMinute,
	}.Main()
}

func sweepEveryMinute(ctx context.Context, n *ringcore.Node) error {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if _, err := sweep(ctx, n); err != nil && ctx.Err() == nil {
			log.Print("sweep: ", err)
		}
	}
}
