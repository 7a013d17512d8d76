package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/history"
	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	callTimeout = 6 * time.Second // above the product's own, so that callers see its errors
	slowWrite   = 250 * time.Millisecond
)

// A verb is what a step does to its key. A key without a value has the value "".
type verb string

const (
	get    verb = "get"    // returns the value
	set    verb = "set"    // stores arg
	take   verb = "take"   // deletes, and returns the old value
	swap   verb = "swap"   // stores arg and returns yes, if the value is old
	add    verb = "add"    // adds the number arg, and returns the sum
	concat verb = "append" // appends arg, and returns the new length
	insert verb = "insert" // adds arg to a set of words
	lock   verb = "lock"   // returns the fencing number, unless the lock is held
	unlock verb = "unlock" // returns yes, unless the lock with the fencing number arg was lost
)

const yes = "1"

// step is an operation on one key.
type step struct {
	verb          verb
	key, arg, old string
}

// apply is the sequential specification of a key.
func (s step) apply(value string) (next, result string) {
	switch s.verb {
	case set:
		return s.arg, ""
	case take:
		return "", value
	case swap:
		if value == s.old {
			return s.arg, yes
		}
		return value, ""
	case add:
		sum := strconv.FormatInt(number(value)+number(s.arg), 10)
		return sum, sum
	case concat:
		return value + s.arg, strconv.Itoa(len(value + s.arg))
	}
	return value, value
}

// number parses a value. Garbage becomes a number that no history explains.
func number(value string) int64 {
	n, err := strconv.ParseInt(cmp.Or(value, "0"), 10, 64)
	if err != nil {
		return 1 << 62
	}
	return n
}

// reply is the answer to a step.
type reply struct {
	value string
	err   error
}

// Errors of a call that did not come from the cluster.
var (
	errNotSent  = errors.New("no node could be asked")
	errNodeGone = errors.New("the embedded node was stopped or killed during the call")
)

// outcome says whether the step has had its effect, by guarantee 16.
func (r reply) outcome() history.Outcome {
	_, coded := errors.AsType[*wire.Error](r.err)
	switch {
	case r.err == nil:
		return history.OK
	case errors.Is(r.err, errNotSent):
		return history.Failed
	case !coded, errors.Is(r.err, client.ErrMaybe), errors.Is(r.err, client.ErrQuorum), errors.Is(r.err, client.ErrDeadline):
		return history.Maybe
	}
	return history.Failed
}

// Call is one request, or one batch of them, as its caller saw it.
type Call struct {
	Kind         Kind
	Node         string        // the one that was asked; empty for the Go client, which knows all
	Began, Ended time.Duration // since Start. A call that follows another begins strictly later.

	door    *door
	steps   []step
	replies []reply
	done    bool
}

// Writes reports whether the call may change something.
func (c *Call) Writes() bool {
	return slices.ContainsFunc(c.steps, func(s step) bool { return s.verb != get })
}

// Err is the first error of the call. A missing key and an unmet condition are none.
func (c *Call) Err() (err error) {
	for _, r := range c.replies {
		err = cmp.Or(err, r.err)
	}
	return err
}

// uncertain reports whether the call may have written, or has written only a part.
func (c *Call) uncertain() bool {
	return c.Writes() && c.Err() != nil && slices.ContainsFunc(c.replies, func(r reply) bool { return r.outcome() != history.Failed })
}

func (c *Call) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%.6f to %.6f %s", c.Began.Seconds(), c.Ended.Seconds(), c.door.name)
	if c.Node != "" {
		b.WriteString(" at " + c.Node)
	}
	for i, s := range c.steps {
		b.WriteString("; " + strings.Join(strings.Fields(fmt.Sprintln(s.verb, s.key, s.old, s.arg)), " "))
		switch {
		case !c.done:
		case c.replies[i].err != nil:
			fmt.Fprintf(&b, " (%s)", c.replies[i].outcome())
		case s.verb != set && s.verb != insert:
			fmt.Fprintf(&b, " = %q", c.replies[i].value)
		}
	}
	if err := c.Err(); err != nil {
		fmt.Fprintf(&b, "; error: %v", err)
	}
	return b.String()
}

// caller makes the calls of one burst.
type caller struct {
	*rand.Rand
	load     *Load
	workload *workload
	object   *object
	only     string // the node to ask; any if empty
}

func (l *Load) newCaller(w *workload, o *object, seed uint64) *caller {
	return &caller{Rand: rand.New(rand.NewPCG(seed, 0)), load: l, workload: w, object: o}
}

// fresh returns a number that no other write has.
func (c *caller) fresh() string { return strconv.FormatInt(c.load.lastValue.Add(1), 10) }

// key returns one of the object's keys.
func (c *caller) key() string { return pick(c.Rand, c.object.keys...) }

// each returns a step for each of the keys. Writes get fresh values.
func (c *caller) each(v verb, keys []string) (steps []step) {
	for _, key := range keys {
		s := step{verb: v, key: key}
		if v != get {
			s.arg = c.fresh()
		}
		steps = append(steps, s)
	}
	return steps
}

// readAll reads all keys of the object.
func (c *caller) readAll() *Call { return c.call(c.workload.readers, c.each(get, c.object.keys)...) }

// readBack reads the object after a write. A slow write may have met a failover, so then all nodes are asked at
// once: a deposed leader may still answer.
func (c *caller) readBack(write *Call) {
	if write.Ended-write.Began < slowWrite || write.Err() != nil {
		c.readAll()
		return
	}
	direct := slices.DeleteFunc(slices.Clone(c.workload.readers), func(d *door) bool { return d.via == viaClient })
	var readers sync.WaitGroup
	defer readers.Wait()
	for _, s := range c.load.target.Servers() {
		at := c.load.newCaller(c.workload, c.object, c.Uint64())
		at.only = s.Name
		readers.Go(func() { at.call(direct, at.each(get, c.object.keys)...) })
	}
}

// call runs steps through one of the doors and at one of the nodes, and records that.
func (c *caller) call(doors []*door, steps ...step) *Call {
	time.Sleep(time.Nanosecond) // computing takes no virtual time, and equal times count as concurrent
	l := c.load
	servers := c.load.target.Servers()
	if len(servers) > 0 && servers[0].Node == nil {
		doors = slices.DeleteFunc(slices.Clone(doors), func(d *door) bool { return d.via == viaEmbedding })
	}
	servers = slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return c.only != "" && s.Name != c.only })
	d := pick(c.Rand, doors...)
	r := &request{load: l, client: pick(c.Rand, l.clients[:]...), bucket: c.workload.bucket, service: string(c.workload.kind), steps: steps}
	if d.via != viaClient && len(servers) > 0 {
		r.Server = pick(c.Rand, servers...)
	}
	call := &Call{Kind: c.workload.kind, Node: r.Name, Began: time.Since(l.began), door: d, steps: steps}
	l.mu.Lock()
	l.calls = append(l.calls, call)
	c.object.calls = append(c.object.calls, call)
	l.mu.Unlock()

	replies := r.fail(errNotSent)
	if d.via == viaClient || len(servers) > 0 {
		replies = r.send(d)
		if d.via == viaEmbedding && !slices.Contains(l.target.Servers(), r.Server) {
			replies = r.fail(errNodeGone) // a real caller would have died with it
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	call.Ended = time.Since(l.began)
	call.replies = replies
	call.done = true
	return call
}

// door is a way to run steps: a protocol, and a part of its API.
type door struct {
	name   string
	via    via
	atomic bool // in an exact bucket, the steps of a call take effect together
	run    func(context.Context, *request) []reply
}

// via is what stands between a door and the cluster.
type via int

const (
	viaClient    via = iota // the Go client
	viaEmbedding            // nothing: the caller is in the node's process
	viaSocket               // a connection to one node
)

// request is what a door needs for a call.
type request struct {
	Server          // zero with viaClient
	load            *Load
	client          *client.Client
	bucket, service string
	steps           []step
}

func (r *request) send(d *door) []reply {
	ctx, cancel := context.WithTimeout(r.load.t.Context(), r.load.timeout())
	defer cancel()
	return d.run(ctx, r)
}

// fail returns err as the reply to each step.
func (r *request) fail(err error) []reply { return slices.Repeat([]reply{{err: err}}, len(r.steps)) }

// stepwise makes the function of a door that runs one step after the other.
func stepwise(run func(context.Context, *request, step) (string, error)) func(context.Context, *request) []reply {
	return func(ctx context.Context, r *request) (replies []reply) {
		for _, s := range r.steps {
			replies = append(replies, newReply(run(ctx, r, s)))
		}
		return replies
	}
}

// newReply takes a missing key for the empty value.
func newReply(value string, err error) reply {
	if errors.Is(err, client.ErrNotFound) {
		return reply{}
	}
	return reply{value, err}
}

// conditional turns the error of a conditional write into its result.
func conditional(err error) (string, error) {
	if errors.Is(err, client.ErrUnmet) {
		return "", nil
	}
	return yes, err
}
