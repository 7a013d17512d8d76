package values

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type none = struct{}

const service = "ways"

var allWays = []string{
	"state", "record", "entry", "argument", "reply", "message", "timer", "answer", "task's answer", "task's result",
	"Local", "Call", "Do", "Restart",
}

// trip is one value on one way. The handlers share it with the test, so that it is encoded on no other way.
type trip[T any] struct {
	way     string
	sent    T
	arrived chan T
	failed  chan error
}

// end reports the first outcome of the trip. A workflow repeats it in each replay.
func (p *trip[T]) end(v T, err error) (bool, error) {
	if len(p.arrived)+len(p.failed) > 0 {
		return true, nil
	}
	if err != nil {
		p.failed <- err
	} else {
		p.arrived <- v
	}
	return true, nil
}

type lap[T any] struct {
	Restarted bool
	Value     T
}

// ways is a service that sends values of one type on each way. A key has one trip.
type ways[T any] struct {
	trips sync.Map

	begin, load typed.Command[bool, bool]
	take        typed.Command[T, bool]
	give        typed.Command[bool, T]
	answered    typed.Command[typed.Answer[T], bool]
	gaveUp      typed.Command[typed.Failure, bool]
	work, job   typed.Task[bool, T]
	flow        workflow.Workflow[lap[T], bool]
	records     typed.Records[T]
	entries     typed.Map[T]
}

func newWays[T any](c typed.Codec) *ways[T] {
	w := &ways[T]{
		begin:    typed.Command[bool, bool]{Service: service, Name: "begin"},
		load:     typed.Command[bool, bool]{Service: service, Name: "load"},
		take:     typed.Command[T, bool]{Service: service, Name: "take", Codec: c},
		give:     typed.Command[bool, T]{Service: service, Name: "give", Codec: c},
		answered: typed.Command[typed.Answer[T], bool]{Service: service, Name: "answered"},
		gaveUp:   typed.Command[typed.Failure, bool]{Service: service, Name: "gave-up"},
		work:     typed.Task[bool, T]{Service: service, Name: "work", Codec: c},
		flow:     workflow.Workflow[lap[T], bool]{Service: service, Name: "flow"},
		records:  typed.Records[T]{Codec: c},
		entries:  typed.Map[T]{Name: "entries", Codec: c},
	}
	w.job = typed.Task[bool, T]{Service: service, Name: "job", Codec: c, Then: w.take, Else: w.gaveUp}
	return w
}

func (w *ways[T]) trip(key string) *trip[T] {
	p, _ := w.trips.Load(key)
	return p.(*trip[T])
}

func (w *ways[T]) service() ringcore.Service {
	of := func(tx *ringcore.Tx) *trip[T] { return w.trip(string(tx.Key())) }
	work := func(_ context.Context, run typed.Run, _ bool) (T, error) { return w.trip(run.Key).sent, nil }
	return workflow.Service(service, w.work.By(work), w.job.By(work), w.flow.By(w.onFlow),
		w.begin.By(func(tx *ringcore.Tx, _ bool) (bool, error) { return true, w.send(tx, of(tx)) }),
		w.load.By(func(tx *ringcore.Tx, _ bool) (bool, error) { return w.read(tx, of(tx)) }),
		w.take.By(func(tx *ringcore.Tx, v T) (bool, error) { return of(tx).end(v, nil) }),
		w.give.By(func(tx *ringcore.Tx, _ bool) (T, error) { return of(tx).sent, nil }),
		w.answered.By(func(tx *ringcore.Tx, a typed.Answer[T]) (bool, error) { return of(tx).end(a.Result()) }),
		w.gaveUp.By(func(tx *ringcore.Tx, f typed.Failure) (bool, error) {
			return of(tx).end(*new(T), fmt.Errorf("the task has failed: %s", f.Error))
		}))
}

func (w *ways[T]) send(tx *ringcore.Tx, p *trip[T]) (err error) {
	key := string(tx.Key())
	switch p.way {
	case "message":
		return w.take.Send(tx, key, p.sent)
	case "timer":
		return w.take.At(tx, "t", tx.Now(), p.sent)
	case "answer":
		return w.give.Ask(tx, key, true, w.answered, "")
	case "task's answer":
		return w.work.Ask(tx, true, w.answered, "")
	case "task's result":
		return w.job.Start(tx, true)
	case "record":
		err = w.records.Put(tx, tx.Key(), p.sent)
	case "entry":
		err = w.entries.Put(tx, "e", p.sent)
	case "state":
		_, err = typed.Update(func(_ *ringcore.Tx, state *T, _ none) (none, error) {
			*state = p.sent
			return none{}, nil
		})(tx, none{})
	}
	if err != nil {
		return err
	}
	return w.load.Send(tx, key, true)
}

// read ends the trip of a stored value. One that is unreadable never ends, which fails the test.
func (w *ways[T]) read(tx *ringcore.Tx, p *trip[T]) (_ bool, err error) {
	var v T
	switch p.way {
	case "record":
		v, _, err = w.records.Get(tx, tx.Key())
	case "entry":
		v, _, err = w.entries.Get(tx, "e")
	case "state":
		v, _, err = typed.Records[T]{}.Get(tx, tx.Key())
	}
	if err != nil {
		return false, err
	}
	return p.end(v, nil)
}

func (w *ways[T]) onFlow(run *workflow.Run, args lap[T]) (bool, error) {
	switch p := w.trip(run.Key()); {
	case p.way == "Local":
		return p.end(workflow.Local(run, "local", func() (T, error) { return p.sent, nil }))
	case p.way == "Call":
		return p.end(workflow.Call(run, w.give, run.Key(), true).Wait())
	case p.way == "Do":
		return p.end(workflow.Do(run, w.work, true).Wait())
	case args.Restarted:
		return p.end(args.Value, nil)
	default:
		return w.flow.Restart(lap[T]{Restarted: true, Value: p.sent})
	}
}

// travel returns what arrives of v, or the error that its sender or receiver gets. A run that is held counts as one.
func (w *ways[T]) travel(t *testing.T, n *ringcore.Node, key, way string, v T) (got T, err error) {
	ctx := t.Context()
	p := &trip[T]{way: way, sent: v, arrived: make(chan T, 1), failed: make(chan error, 1)}
	w.trips.Store(key, p)
	switch way {
	case "reply":
		return w.give.Do(ctx, n, key, true)
	case "argument":
		_, err = w.take.Do(ctx, n, key, v)
	case "Local", "Call", "Do", "Restart":
		err = w.flow.Start(ctx, n, key, lap[T]{})
	default:
		_, err = w.begin.Do(ctx, n, key, true)
	}
	for deadline := time.Now().Add(30 * time.Second); err == nil; {
		select {
		case got = <-p.arrived:
			return got, nil
		case err = <-p.failed:
		case now := <-time.After(50 * time.Millisecond):
			if status, _ := w.flow.Status().Do(ctx, n, key, none{}); status.State == workflow.Held {
				err = fmt.Errorf("the run %s is held", key)
			} else if now.After(deadline) {
				t.Fatalf("%s: %#v was acknowledged, and has not arrived", way, v)
			}
		}
	}
	return got, err
}

var changedMetric = regexp.MustCompile(`(?m)^ringcore_service_warnings_total\{kind="value_changed".*`)

func changeWarnings(t *testing.T, c *ringcoretest.Cluster) string {
	res, err := c.HTTPClient().Get("http://" + c.Node(0).Info().HTTPAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	page, _ := io.ReadAll(res.Body)
	return string(changedMetric.Find(page))
}

// checkWays sends the zero T and generated ones on each way. Only a reply may arrive changed, with a warning of its own.
func checkWays[T any](t *testing.T, codec typed.Codec, generate func(*generator) T, same func(sent, got T) bool) {
	t.Parallel()
	g := newGenerator(t)
	w := newWays[T](codec)
	cfg := ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{w.service()}}
	ringcoretest.Simulate(t, 1, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		for _, way := range allWays {
			if _, err := w.travel(t, c.Node(0), way, way, *new(T)); err != nil {
				t.Errorf("%s: the zero value is refused: %v", way, err)
			}
			for i := range 20 {
				sent := generate(g)
				var warnings string
				if way == "reply" {
					warnings = changeWarnings(t, c)
				}
				got, err := w.travel(t, c.Node(0), fmt.Sprint(way, i), way, sent)
				if err != nil || same(sent, got) {
					continue
				}
				if way != "reply" || changeWarnings(t, c) == warnings {
					t.Errorf("%s: %#v\nhas silently become %#v", way, sent, got)
					break
				}
			}
		}
	})
}

// someField generates a struct of which one field is set, so that no refusal hides the loss of another.
func someField[T any](g *generator) (v T) {
	fields := reflect.ValueOf(&v).Elem()
	g.fill(fields.Field(g.IntN(fields.NumField())))
	return v
}

func equalAs[T any](a, b T) bool { return equal(a, b) }

func TestOrdinaryValuesOnEachWay(t *testing.T) {
	type ordinary struct {
		Names map[string][]string
		Sums  map[int64]big.Int
		Next  *struct {
			At    time.Time
			Share float64 `json:",string"`
			Photo []byte
		}
	}
	checkWays(t, nil, someField[ordinary], equalAs)
}

func TestDoubtfulValuesOnEachWay(t *testing.T) {
	type doubtful struct {
		Purses  []purse
		Free    any
		Err     error
		Stamped stamped
		Shadow  *shadow
		Inner   pointing
	}
	checkWays(t, nil, someField[doubtful], equalAs)
}

// A type that is made at run time can be no type argument, so it travels in an any.
func TestGeneratedTypesOnEachWay(t *testing.T) {
	type carrier struct{ Value any }
	generate := func(g *generator) carrier {
		for {
			v := g.value(g.newStruct(2).Type())
			text, _ := typed.JSON{}.Marshal(v.Interface())
			if json.Unmarshal(text, reflect.New(v.Type()).Interface()) == nil { // or else the test could not compare it
				return carrier{v.Interface()}
			}
		}
	}
	checkWays(t, nil, generate, func(sent, got carrier) bool {
		text, _ := json.Marshal(got.Value)
		read := reflect.New(reflect.TypeOf(sent.Value))
		return json.Unmarshal(text, read.Interface()) == nil && equal(sent.Value, read.Elem().Interface())
	})
}

type gobs struct{}

func (gobs) Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

func (gobs) Unmarshal(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func TestGobValuesOnEachWay(t *testing.T) {
	type inGob struct {
		Names  map[string]string
		At     time.Time
		Shadow shadow
	}
	checkWays(t, gobs{}, someField[inGob], equalAs)
}
