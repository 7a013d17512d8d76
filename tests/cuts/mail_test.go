package cuts

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// Keys of the service senders mail numbered letters to keys of the service boxes, which check their order.

const (
	senders = "senders"
	boxes   = "boxes"
)

type mailing struct {
	To    string
	Count int
	Novel bool // the letters need a method that the receiver lacks until it is upgraded
}

type letter struct {
	From  string
	No    int
	Novel bool
}

var (
	mail    = typed.Command[mailing, none]{Service: senders, Name: "mail"}
	take    = typed.Command[letter, none]{Service: boxes, Name: "take", Internal: true}
	touch   = typed.Command[none, none]{Service: boxes, Name: "touch"}
	taken   = typed.Query[string, int]{Service: boxes, Name: "taken"}
	numbers = typed.Map[int]{Name: "numbers"}  // by the other key: the number of the last letter
	wrong   = typed.Map[string]{Name: "wrong"} // by the sender: a letter that has come out of order
)

// post is the two services, and what a story can change and see of them.
type post struct {
	delay    atomic.Int64 // of each letter
	upgraded atomic.Bool
	runs     atomic.Int64 // also those that are undone
}

func (p *post) config(partitions, replicas int) node.Config {
	service := func(name string, methods typed.Methods) ringcore.Service {
		return ringcore.Service{Name: name, N: replicas, New: func(ringcore.Partition) ringcore.Vnode { return methods }}
	}
	return node.Config{Partitions: partitions, Services: []ringcore.Service{
		service(senders, typed.Methods{mail.By(onMail)}),
		service(boxes, typed.Methods{take.By(p.onTake), touch.By(onTouch), taken.By(onCheck)}),
	}}
}

func onMail(tx *ringcore.Tx, m mailing) (none, error) {
	last, err := onTaken(tx, m.To)
	for i := range m.Count {
		err = errors.Join(err, take.Send(tx, m.To, letter{From: string(tx.Key()), No: last + 1 + i, Novel: m.Novel}))
	}
	return none{}, errors.Join(err, numbers.Put(tx, m.To, last+m.Count))
}

func (p *post) onTake(tx *ringcore.Tx, l letter) (none, error) {
	if l.Novel && !p.upgraded.Load() {
		return none{}, ringcore.Errorf(wire.NotSupported, "no such method here")
	}
	p.runs.Add(1)
	time.Sleep(time.Duration(p.delay.Load()))
	last, err := onTaken(tx, l.From)
	if l.No != last+1 {
		tx.Fail(wrong.Put(tx, l.From, fmt.Sprintf("%d came after %d", l.No, last)))
	}
	return none{}, errors.Join(err, numbers.Put(tx, l.From, l.No))
}

func onTouch(tx *ringcore.Tx, _ none) (none, error) { return none{}, numbers.Put(tx, "touched", 0) }

func onTaken(tx *ringcore.Tx, other string) (int, error) {
	last, _, err := numbers.Get(tx, other)
	return last, err
}

// onCheck is onTaken, and fails if a letter has come out of order.
func onCheck(tx *ringcore.Tx, from string) (int, error) {
	if what, ok, _ := wrong.Get(tx, from); ok {
		return 0, errors.New(what)
	}
	return onTaken(tx, from)
}

func send(t *testing.T, n *node.Node, from string, m mailing) {
	t.Helper()
	if _, err := mail.Do(t.Context(), n, from, m); err != nil {
		t.Fatal(err)
	}
}

// flood has each of some keys mail to one.
func flood(t *testing.T, n *node.Node, keys int, m mailing) {
	testcluster.ForEach(t, keys, func(i int) error {
		_, err := mail.Do(t.Context(), n, testcluster.Key(i), m)
		return err
	})
}

// wantTaken waits until a box has taken count letters from a key, each once and in order.
func wantTaken(t *testing.T, n *node.Node, box, from string, count int) {
	t.Helper()
	testcluster.Eventually(t, "the letters from "+from, func() error {
		if got, err := taken.Do(t.Context(), n, box, from); got != count || err != nil {
			return fmt.Errorf("%d of %d, %v", got, count, err)
		}
		return nil
	})
}

// neighbour returns another key of key's partition.
func neighbour(n *node.Node, key string) string {
	for i := 0; ; i++ {
		if other := fmt.Sprint(key, i); n.Locate("", []byte(other)) == n.Locate("", []byte(key)) {
			return other
		}
	}
}

// repeat calls fn with pauses until stop is called, which returns how long the calls took, in rising order.
func repeat(pause time.Duration, fn func()) (stop func() []time.Duration) {
	var times []time.Duration
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopped.Load() {
			began := time.Now()
			fn()
			times = append(times, time.Since(began))
			time.Sleep(pause)
		}
	})
	return func() []time.Duration {
		stopped.Store(true)
		running.Wait()
		slices.Sort(times)
		return times
	}
}
