package loads

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var (
	seed     = flag.Uint64("seed", 1, "from which loads are drawn")
	drawn    = flag.Int("drawn", 24, "how many loads are drawn, besides the fixed ones")
	recordTo = flag.String("record", "", "play the loads, and write their outcomes to this file")
)

// load is what happens to one cluster.
type load struct {
	name    string
	nodes   int  // each has a replica of every partition
	resize  bool // the ring is doubled one second after the start
	streams []stream
}

// stream is the calls of one caller. They begin on schedule, whatever has become of the earlier ones.
type stream struct {
	name    string
	service string // one of those below
	method  string // "command", or the name of a query
	door    door

	calls        int
	start, every time.Duration
	key, keys    int // it calls this many keys round-robin, beginning at key; all are of one partition

	takes    time.Duration // in the handler, or hangs
	deadline time.Duration

	overloads bool // it asks for more than can be done
}

// hangs is the time of a handler that returns only when the load is over.
const hangs = -1

// The services. They all do the same.
const (
	exact      = "exact"      // typed
	neighbour  = "neighbour"  // typed
	plain      = "plain"      // a vnode written by hand
	leaderless = "leaderless" // likewise, with blind commands
)

const (
	command   = "command"
	lateRange = "range" // a query of the typed services, which reads a range of a map after its work
)

var queries = []string{"read", "list", "sum"}

// door is a way into the cluster.
type door string

const (
	atLeader  door = "the first replica"
	atAnother door = "another node"
	goClient  door = "the Go client"
	overHTTP  door = "HTTP" // for typed services
)

// outcome is how a stream has fared.
type outcome struct {
	Calls     int
	Took      []time.Duration // by the calls that have succeeded
	Failure   string          // the error of one that has not
	Overloads bool
}

// record is the outcomes of all streams, by the names of load and stream.
type record map[string]*outcome

func TestPlay(t *testing.T) {
	if *recordTo == "" {
		t.Skip("make compat NAME=loads runs it")
	}
	all := record{}
	for _, l := range append(fixedLoads(), drawLoads(*seed, *drawn)...) {
		t.Run(l.name, func(t *testing.T) { l.play(t, all) })
	}
	text, err := json.Marshal(all)
	if err == nil {
		err = os.WriteFile(*recordTo, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// handlers is the code of all services.
type handlers struct {
	over chan struct{} // closed when the load has ended
}

func (h *handlers) wait(takes time.Duration) {
	if takes == hangs {
		<-h.over
	}
	time.Sleep(takes)
}

func (h *handlers) write(tx *ringcore.Tx, takes time.Duration) (int, error) {
	h.wait(takes)
	tx.Put(tx.Key(), []byte("x"))
	return 0, nil
}

func (h *handlers) read(tx *ringcore.Tx, takes time.Duration) (int, error) {
	h.wait(takes)
	value, _ := tx.Get(tx.Key())
	return len(value), nil
}

func (h *handlers) readRange(tx *ringcore.Tx, takes time.Duration) (entries int, _ error) {
	h.wait(takes)
	for range tx.Map("m").Descend(nil, nil) {
		entries++
	}
	return entries, nil
}

func (h *handlers) typedService(name string) ringcore.Service {
	methods := []typed.Method{typed.Command[time.Duration, int]{Service: name, Name: command}.By(h.write)}
	for _, query := range queries {
		methods = append(methods, typed.Query[time.Duration, int]{Service: name, Name: query}.By(h.read))
	}
	methods = append(methods, typed.Query[time.Duration, int]{Service: name, Name: lateRange}.By(h.readRange))
	return typed.Service(name, methods...)
}

// plainVnode takes a duration as the body of each call.
type plainVnode struct{ h *handlers }

func (v plainVnode) Command(tx *ringcore.Tx, body []byte) ([]byte, error) {
	return callWith(v.h.write, tx, body)
}

func (v plainVnode) Query(tx *ringcore.Tx, body []byte) ([]byte, error) {
	return callWith(v.h.read, tx, body)
}

func callWith(handler func(*ringcore.Tx, time.Duration) (int, error), tx *ringcore.Tx, body []byte) ([]byte, error) {
	takes, err := time.ParseDuration(string(body))
	if err == nil {
		_, err = handler(tx, takes)
	}
	return nil, err
}

type blindVnode struct{ plainVnode }

func (blindVnode) Blind([]byte) bool { return true }

// play runs l, and adds its outcomes to all.
func (l load) play(t *testing.T, all record) {
	h := new(handlers)
	cfg := ringcore.Config{WithoutKV: true, Partitions: 8, Services: []ringcore.Service{
		h.typedService(exact),
		h.typedService(neighbour),
		{Name: plain, New: func(ringcore.Partition) ringcore.Vnode { return plainVnode{h} }},
		{Name: leaderless, New: func(ringcore.Partition) ringcore.Vnode { return blindVnode{plainVnode{h}} }},
	}}
	for i := range cfg.Services {
		cfg.Services[i].N = l.nodes
	}
	ringcoretest.Simulate(t, l.nodes, cfg, func(t *testing.T, c *ringcoretest.Cluster) {
		h.over = make(chan struct{})
		defer close(h.over)
		p := newPlayer(t, c)
		var callers []caller
		for _, s := range l.streams {
			callers = append(callers, p.callerOf(s))
		}
		for i, s := range l.streams {
			all[l.name+": "+s.name] = p.begin(s, callers[i])
		}
		if l.resize {
			time.Sleep(time.Second)
			began := time.Now()
			c.Resize(2 * cfg.Partitions)
			all[l.name+": the resize"] = &outcome{Calls: 1, Took: []time.Duration{time.Since(began)}}
		}
		p.calls.Wait()
	})
}

// player makes the calls of one load.
type player struct {
	t     *testing.T
	c     *ringcoretest.Cluster
	keys  []string // of one partition
	first *ringcore.Node
	calls sync.WaitGroup
}

const keysOfAPartition = 400

func newPlayer(t *testing.T, c *ringcoretest.Cluster) *player {
	p := &player{t: t, c: c, first: c.Node(0)}
	for i := 0; len(p.keys) < keysOfAPartition; i++ {
		if key := fmt.Sprint("key", i); c.Node(0).Locate("", []byte(key)) == 0 {
			p.keys = append(p.keys, key)
		}
	}
	for _, service := range []string{exact, neighbour, plain, leaderless} { // so that no stream waits for an election
		if err := (stream{service: service, method: command}).through(c.Node(0))(t.Context(), p.keys[0]); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.Nodes()) > 1 {
		p.first = c.Leader(exact, p.keys[0])
	}
	return p
}

// caller makes one call of a stream.
type caller func(ctx context.Context, key string) error

func (p *player) callerOf(s stream) caller {
	switch s.door {
	case goClient:
		return s.through(typed.Client(p.c.Client(client.Config{Timeout: s.deadline})))
	case overHTTP:
		return s.throughHTTP(p.c.HTTPClient(), p.first.Info().HTTPAddr)
	case atAnother:
		for _, n := range p.c.Nodes() {
			if n.Info().Name != p.first.Info().Name {
				return s.through(n)
			}
		}
	}
	return s.through(p.first)
}

func (s stream) isTyped() bool { return s.service == exact || s.service == neighbour }

func (s stream) through(on typed.Caller) caller {
	return func(ctx context.Context, key string) (err error) {
		call := ringcore.Call{Key: []byte(key), Body: []byte(s.takes.String())}
		if s.service == leaderless {
			call.Flags = wire.CallBlind
		}
		switch {
		case s.isTyped() && s.method == command:
			_, err = typed.Command[time.Duration, int]{Service: s.service, Name: s.method}.Do(ctx, on, key, s.takes)
		case s.isTyped():
			_, err = typed.Query[time.Duration, int]{Service: s.service, Name: s.method}.Do(ctx, on, key, s.takes)
		case s.method == command:
			_, err = on.Command(ctx, s.service, call)
		default:
			_, err = on.Query(ctx, s.service, call)
		}
		return err
	}
}

func (s stream) throughHTTP(web *http.Client, addr string) caller {
	return func(ctx context.Context, key string) error {
		url := fmt.Sprintf("http://%s/v1/services/%s/%s/%s?timeout=%v", addr, s.service, s.method, key, s.deadline)
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(fmt.Sprint(int64(s.takes))))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		res, err := web.Do(r)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if res.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", res.Status, body)
		}
		return err
	}
}

// begin starts a stream. Its outcome is complete after p.calls.Wait.
func (p *player) begin(s stream, call caller) *outcome {
	o := &outcome{Calls: s.calls, Overloads: s.overloads}
	var mu sync.Mutex
	one := func(key string) {
		ctx, cancel := context.WithTimeout(p.t.Context(), s.deadline)
		defer cancel()
		began := time.Now()
		err := call(ctx, key)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			o.Failure = err.Error()
			return
		}
		o.Took = append(o.Took, time.Since(began))
	}
	p.calls.Go(func() {
		time.Sleep(s.start)
		for i := range s.calls {
			p.calls.Go(func() { one(p.keys[s.key+i%max(s.keys, 1)]) })
			time.Sleep(s.every)
		}
	})
	return o
}
