// Shrinking is a program written against release 9e350f8, which stores an order in each of the ways that cannot keep a
// removed field. With NOTES set its lines have the field Note, and without it they do not.
package main

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type (
	none  = struct{}
	noted struct {
		Qty  int
		Note string
	}
	bare        struct{ Qty int }
	line[L any] interface {
		plusOne() L
		qty() int
	}
	order[L line[L]] struct{ Lines []L }
)

func (l noted) plusOne() noted { return noted{l.Qty + 1, l.Note} }
func (l noted) qty() int       { return l.Qty }
func (l bare) plusOne() bare   { return bare{l.Qty + 1} }
func (l bare) qty() int        { return l.Qty }

func (o *order[L]) addOne() { o.Lines[0] = o.Lines[0].plusOne() }

type gobs struct{}

func (gobs) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobs) Unmarshal(b []byte, v any) error { return gob.NewDecoder(bytes.NewReader(b)).Decode(v) }

// methods returns put, more and get for an order that load and store find.
func methods[L line[L]](service string, load func(*ringcore.Tx) (order[L], bool, error), store func(*ringcore.Tx, order[L]) error) (put, more, get typed.Method) {
	put = typed.Command[order[L], none]{Service: service, Name: "put"}.By(func(tx *ringcore.Tx, o order[L]) (none, error) {
		return none{}, store(tx, o)
	})
	more = typed.Command[none, none]{Service: service, Name: "more"}.By(func(tx *ringcore.Tx, _ none) (none, error) {
		o, found, err := load(tx)
		if !found {
			return none{}, errors.Join(err, errors.New("there is no such order"))
		}
		o.addOne()
		return none{}, store(tx, o)
	})
	get = typed.Query[none, order[L]]{Service: service, Name: "get"}.By(func(tx *ringcore.Tx, _ none) (order[L], error) {
		o, _, err := load(tx)
		return o, err
	})
	return put, more, get
}

func recordMethods[L line[L]](service string, r typed.Records[order[L]]) (put, more, get typed.Method) {
	return methods(service,
		func(tx *ringcore.Tx) (order[L], bool, error) { return r.Get(tx, tx.Key()) },
		func(tx *ringcore.Tx, o order[L]) error { return r.Put(tx, tx.Key(), o) })
}

func inState[L line[L]](service string, c typed.Codec) ringcore.Service {
	orders := typed.Records[order[L]]{Codec: c}
	put, more, get := recordMethods(service, orders)
	later := typed.Command[none, none]{Service: service, Name: "later"}.By(func(tx *ringcore.Tx, _ none) (none, error) {
		return none{}, typed.Command[none, none]{Service: service, Name: "more"}.At(tx, "more", tx.Now(), none{})
	})
	return typed.Service(service, put, more, get, later, orders.Declare())
}

func inMap[L line[L]]() ringcore.Service {
	orders := typed.Map[order[L]]{Name: "orders"}
	put, more, get := methods("map",
		func(tx *ringcore.Tx) (order[L], bool, error) { return orders.Get(tx, "first") },
		func(tx *ringcore.Tx, o order[L]) error { return orders.Put(tx, "first", o) })
	return typed.Service("map", put, more, get, orders.Declare())
}

func merged[L line[L]](c typed.Codec) ringcore.Service {
	orders := typed.Mergeable[order[L]]{Records: typed.Records[order[L]]{Codec: c}, Merge: larger[L]}
	put, more, _ := recordMethods("merge", orders.Records)
	get := typed.Query[none, order[L]]{Service: "merge", Name: "get"}.Of(orders)
	return ringcore.Service{Name: "merge", New: func(ringcore.Partition) ringcore.Vnode { return orders.Vnode(put, more, get, orders.Declare()) }}
}

func larger[L line[L]](a, b order[L]) order[L] {
	switch {
	case len(b.Lines) == 0:
		return a
	case len(a.Lines) == 0 || a.Lines[0].qty() < b.Lines[0].qty():
		return b
	}
	return a
}

// inRun keeps the order in the arguments of a run, which restarts at the signal more and then returns it.
func inRun[L line[L]]() ringcore.Service {
	put := workflow.Workflow[order[L], order[L]]{Service: "restart", Name: "put"}
	more := workflow.Signal[none]{Service: "restart", Name: "more"}
	return workflow.Service("restart", more, put.By(func(w *workflow.Run, o order[L]) (order[L], error) {
		if o.Lines[0].qty() > 1 {
			return o, nil
		}
		if err := more.Next(w).Err(); err != nil {
			return o, err
		}
		o.addOne()
		return put.Restart(o)
	}))
}

func services[L line[L]](upgrade, reset typed.Codec) []ringcore.Service {
	return []ringcore.Service{
		inState[L]("state", nil), inState[L]("timer", nil), inState[L]("gob", gobs{}), inState[L]("upgrade", upgrade),
		inState[noted]("reset", reset), inMap[L](), merged[L](upgrade), inRun[L](),
	}
}

func main() {
	all := services[noted](nil, nil)
	if os.Getenv("NOTES") == "" {
		upgrade := typed.Upgrade(func(o order[bare]) (order[bare], error) { return o, nil })
		reset := typed.Upgrade(func(o order[noted]) (order[noted], error) {
			return order[noted]{[]noted{{Qty: o.Lines[0].Qty}}}, nil
		})
		all = services[bare](typed.Versioned(2, upgrade), typed.Versioned(2, reset))
	}
	cli.Main(ringcore.Config{Services: all})
}
