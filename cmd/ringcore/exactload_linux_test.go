package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/metadata/ring"
)

func init() { logging.Disable() } // go-redis logs each failed dial

const (
	exactObjects = 8 // of each workload in a round
	exactBurst   = 3 // operations that begin at once on one object
	exactTimeout = 5 * time.Second
)

// exactCaller is a client. node is the only one that it talks to; nil if it knows all.
type exactCaller struct {
	exactClient
	name string
	node *process
}

// exactCall is an operation as its caller saw it.
type exactCall struct {
	caller      *exactCaller
	object      *exactObject
	op          exactOp
	began, took time.Duration
	err         error
}

func (c exactCall) String() string {
	return fmt.Sprintf("%s %d of %s by %s at %.2fs took %s, error: %v",
		c.op.verb, c.op.n, c.object.keys[0], c.caller.name, c.began.Seconds(), c.took.Round(time.Millisecond), c.err)
}

// exactLoad records histories. It starts operations at a fixed pace, so that one that hangs does not
// keep others from meeting a deposed leader.
type exactLoad struct {
	*cluster
	begun     time.Time
	pace      time.Duration
	workloads []string
	goClients []*exactCaller
	made      int      // keys
	written   sync.Map // workload and protocol of the writes that have succeeded

	mu      sync.Mutex
	objects []*exactObject // of the last round, like the next two
	calls   []exactCall
	pause   time.Duration // the longest of this process
}

func newExactLoad(c *cluster, pace time.Duration, workloads ...string) *exactLoad {
	l := &exactLoad{cluster: c, begun: time.Now(), pace: pace, workloads: workloads}
	for i := range 2 {
		gc, err := client.Open(c.t.Context(), client.Config{
			Addrs: []string{c.nodes[0].addr}, DialTimeout: exactTimeout, Logger: slog.New(slog.DiscardHandler),
			Dial: func(ctx context.Context, addr string) (net.Conn, error) { return c.dial(ctx, "tcp", addr) },
		})
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { gc.Close() })
		l.goClients = append(l.goClients, &exactCaller{exactGoClient{gc}, fmt.Sprint("Go client ", i), nil})
	}
	return l
}

// dial connects from the clients' place in the network.
func (c *cluster) dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	dial := func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	}
	if c.lan == nil {
		err = dial()
	} else {
		err = c.lan.at(lanClient, dial)
	}
	return conn, err
}

// newObject returns an object with unused keys, each in another of the 16 partitions.
func (l *exactLoad) newObject(workload string) *exactObject {
	o := &exactObject{workload: workload}
	bank := workload == hotBank || workload == quietBank
	for used := map[ring.Partition]bool{}; len(used) == 0 || bank && len(used) < len(triple{}); l.made++ {
		key := fmt.Sprint(workload, l.made)
		if p := ring.Locate(ring.HashKey(exactBucket, []byte(key)), 16); !used[p] {
			used[p], o.keys = true, append(o.keys, key)
		}
	}
	return o
}

// during puts load on new objects while fn runs.
func (l *exactLoad) during(fn func()) {
	l.objects, l.calls, l.pause = nil, nil, 0
	for _, workload := range slices.Repeat(l.workloads, exactObjects) {
		l.objects = append(l.objects, l.newObject(workload))
	}
	callers := slices.Clone(l.goClients)
	for _, p := range l.nodes {
		if p != nil {
			r := goredis.NewClient(&goredis.Options{
				Addr: p.resp, Dialer: l.dial, MaxRetries: -1, DialerRetries: 1, PoolSize: 2 * len(l.objects),
				ReadTimeout: exactTimeout, Protocol: 2, DisableIdentity: true,
			})
			defer r.Close()
			callers = append(callers, &exactCaller{exactRESPClient{r}, "RESP at " + p.name, p})
		}
	}
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(l.t.Context())
	defer wg.Wait()
	defer stop()
	wg.Go(func() { l.generate(ctx, callers) })
	fn()
}

// generate starts operations until ctx ends, then waits for them. A caller has at most one read and one
// write of an object in flight.
func (l *exactLoad) generate(ctx context.Context, callers []*exactCaller) {
	var wg sync.WaitGroup
	var inFlight sync.Map
	tick := time.NewTicker(l.pace)
	defer tick.Stop()
	for last := time.Now(); ctx.Err() == nil; <-tick.C {
		l.pause, last = max(l.pause, time.Since(last)-l.pace), time.Now()
		o := l.objects[rand.IntN(len(l.objects))]
		for _, i := range rand.Perm(len(callers))[:exactBurst] {
			op := o.nextOp()
			id := [...]any{o, i, op.verb == "read"}
			if o.workload == quietBank {
				id = [3]any{o}
			}
			if _, busy := inFlight.LoadOrStore(id, nil); busy {
				continue
			}
			wg.Go(func() {
				defer inFlight.Delete(id)
				call := l.call(callers[i], o, op)
				l.mu.Lock()
				defer l.mu.Unlock()
				l.calls = append(l.calls, call)
			})
		}
	}
	wg.Wait()
}

// call runs and records an operation. A write that is said not to have run is left out, so any effect of
// it is a violation.
func (l *exactLoad) call(c *exactCaller, o *exactObject, op exactOp) exactCall {
	ctx, cancel := context.WithTimeout(l.t.Context(), exactTimeout)
	defer cancel()
	began := time.Since(l.begun)
	result, err := c.do(ctx, o.keys, op)
	end := time.Since(l.begun)
	if err == nil {
		o.record(op, result, began, end, c.name)
		if op.verb != "read" {
			l.written.Store(o.workload+strings.Fields(c.name)[0], nil)
		}
	} else if _, maybe := c.classify(err); maybe && op.verb != "read" {
		o.record(op, nil, began, end, c.name+": "+err.Error())
	}
	return exactCall{c, o, op, began, end - began, err}
}

// verify reads o and checks its history.
func (l *exactLoad) verify(o *exactObject) string {
	until(l.t, "the last read of "+o.keys[0], func() error { return l.call(l.goClients[0], o, exactOp{verb: "read"}).err })
	return o.check()
}
