// Command inmemory is a node whose two services keep data only in memory, for the tests of real processes in tests/leading.
// Service "samples" follows "Without a log" in docs/services/leading.md, and "limiter" allows each key one call.
//
// It uses only public packages, because make soak also builds it on the last release.
package main

import (
	"context"
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
)

type none = struct{}

var (
	sample  = typed.Command[none, bool]{Service: "samples", Name: "sample"} // replies whether it is buffered
	open    = typed.Command[none, none]{Service: "samples", Name: "open"}
	flush   = typed.Command[none, none]{Service: "samples", Name: "flush"}
	note    = typed.Command[none, none]{Service: "samples", Name: "note"} // writes at once
	counted = typed.Query[none, int]{Service: "samples", Name: "counted"}
	take    = typed.Command[none, bool]{Service: "limiter", Name: "take"}

	counts typed.Records[int]
)

type samples struct {
	typed.Methods
	buffer map[string]int // nil while samples are stored at once
}

func newSamples(ringcore.Partition) ringcore.Vnode {
	v := new(samples)
	v.Methods = typed.Methods{sample.By(v.onSample), open.By(v.onOpen), flush.By(v.onFlush), note.By(onNote), counted.By(onCounted)}
	return v
}

func (v *samples) onSample(tx *ringcore.Tx, _ none) (buffered bool, err error) {
	if v.buffer == nil {
		return false, store(tx, string(tx.Key()), 1)
	}
	v.buffer[string(tx.Key())]++
	return true, nil
}

func (v *samples) onOpen(*ringcore.Tx, none) (none, error) {
	if v.buffer == nil {
		v.buffer = make(map[string]int)
	}
	return none{}, nil
}

func (v *samples) onFlush(tx *ringcore.Tx, _ none) (_ none, err error) {
	for key, n := range v.buffer {
		err = errors.Join(err, store(tx, key, n))
	}
	v.buffer = nil
	return none{}, err
}

func onNote(tx *ringcore.Tx, _ none) (none, error) { return none{}, store(tx, string(tx.Key()), 1) }

func onCounted(tx *ringcore.Tx, _ none) (int, error) {
	n, _, err := counts.Get(tx, tx.Key())
	return n, err
}

func store(tx *ringcore.Tx, key string, more int) error {
	n, _, err := counts.Get(tx, []byte(key))
	return errors.Join(err, counts.Put(tx, []byte(key), n+more))
}

func (v *samples) WhileLeading(ctx context.Context, lead *ringcore.Leadership) error {
	if _, err := open.Do(ctx, lead, string(lead.Key()), none{}); err != nil {
		return err
	}
	<-lead.Resigning()
	_, err := flush.Do(ctx, lead, string(lead.Key()), none{})
	return err
}

func newLimiter(ringcore.Partition) ringcore.Vnode {
	spent := make(map[string]bool)
	return typed.Methods{take.By(func(tx *ringcore.Tx, _ none) (allowed bool, _ error) {
		allowed = !spent[string(tx.Key())]
		spent[string(tx.Key())] = true
		return allowed, nil
	})}
}

func main() {
	cli.Main(ringcore.Config{WithoutKV: true, Services: []ringcore.Service{{Name: "samples", New: newSamples}, {Name: "limiter", New: newLimiter}}})
}
