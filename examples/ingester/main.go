// Ingester stores time series. It logs each sample as a record, keeps the newest in memory, and flushes them as blocks.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

const flushEvery = 10 * time.Second

type none = struct{}

type sample struct {
	At    int64 // a second sample of one time replaces the first, until that is flushed
	Value float64
}

// The key of each is a series.
var (
	add   = typed.Command[sample, none]{Service: "ingester", Name: "add"}
	flush = typed.Command[none, none]{Service: "ingester", Name: "flush"}
	read  = typed.Command[none, []sample]{Service: "ingester", Name: "read"} // no query, since it reads what commands change

	series = typed.Records[int]{}                // the number of its blocks
	logged = typed.Map[sample]{Name: "log"}      // the samples that are in no block
	blocks = typed.Map[[]sample]{Name: "blocks"} // by their number
)

// ingester serves a partition. All that it holds is a cache of the records.
type ingester struct {
	typed.Methods
	files *blockFiles

	mu   sync.Mutex                  // WhileLeading runs beside the commands
	head map[string]map[int64]sample // by series: what the log has
}

var service = ringcore.Service{Name: "ingester", New: func(ringcore.Partition) ringcore.Vnode {
	v := &ingester{head: make(map[string]map[int64]sample)}
	v.Methods = typed.Methods{add.By(v.onAdd), flush.By(v.onFlush), read.By(v.onRead)}
	return v
}}

// Lead rebuilds the memory and the files, on whichever node leads now.
func (v *ingester) Lead(_ context.Context, tx *ringcore.Tx) (err error) {
	v.files, err = newBlockFiles()
	if err != nil {
		return err
	}
	var names []string
	tx.Ascend(nil, func(key []byte, _ ringcore.Record) bool {
		names = append(names, string(key))
		return true
	})
	for _, name := range names {
		for _, s := range logged.Of("", name).Ascend(tx, "", "") {
			v.remember(name, s)
		}
		for _, block := range blocks.Of("", name).Ascend(tx, "", "") {
			err = errors.Join(err, v.files.append(name, block))
		}
	}
	return err
}

func (v *ingester) Close() error { return v.files.remove() }

// WhileLeading flushes now and then, and once more before another node takes over.
func (v *ingester) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	for {
		select {
		case <-time.After(flushEvery):
			if err := v.flushAll(ctx, lead); err != nil {
				return err // the status warns, and WhileLeading starts again
			}
		case <-lead.Resigning():
			return v.flushAll(ctx, lead)
		}
	}
}

func (v *ingester) flushAll(ctx context.Context, on typed.Caller) (failed error) {
	var calls []typed.Keyed[none]
	v.mu.Lock()
	for name := range v.head {
		calls = append(calls, typed.Keyed[none]{Key: name})
	}
	v.mu.Unlock()
	flush.DoAll(ctx, on, calls, func(_ int, _ none, err error) { failed = cmp.Or(failed, err) })
	return failed
}

func (v *ingester) onAdd(tx *ringcore.Tx, s sample) (none, error) {
	if _, known := tx.Get(tx.Key()); !known {
		if err := series.Put(tx, tx.Key(), 0); err != nil {
			return none{}, err
		}
	}
	if err := logged.Put(tx, fmt.Sprint(s.At), s); err != nil {
		return none{}, err
	}
	v.remember(string(tx.Key()), s)
	return none{}, nil
}

// onFlush turns the log of a series into a block. If that is rolled back, a new vnode rebuilds the memory and the files.
func (v *ingester) onFlush(tx *ringcore.Tx, _ none) (none, error) {
	name := string(tx.Key())
	block := v.recent(name)
	n, _, err := series.Get(tx, tx.Key())
	if err != nil || len(block) == 0 {
		return none{}, err
	}
	v.forget(name)
	return none{}, errors.Join(
		blocks.Put(tx, fmt.Sprintf("%010d", n), block),
		series.Put(tx, tx.Key(), n+1),
		logged.DeleteRange(tx, "", ""),
		v.files.append(name, block),
	)
}

func (v *ingester) onRead(tx *ringcore.Tx, _ none) ([]sample, error) {
	flushed, err := v.files.read(string(tx.Key()))
	return append(flushed, v.recent(string(tx.Key()))...), err
}

func (v *ingester) remember(name string, s sample) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.head[name] == nil {
		v.head[name] = make(map[int64]sample)
	}
	v.head[name][s.At] = s
}

func (v *ingester) forget(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.head, name)
}

// recent returns the samples of a series that are in no block, by time.
func (v *ingester) recent(name string) []sample {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.SortedFunc(maps.Values(v.head[name]), func(a, b sample) int { return cmp.Compare(a.At, b.At) })
}

func main() { cli.Main(ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true}) }
