package main

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// triple is the state of an object, or the result of an operation on it. A missing key counts as 0.
// Only a bank has more than one key.
type triple [3]int64

// exactOp is an operation on an object.
type exactOp struct {
	verb     string
	n, old   int64
	from, to int
}

// apply is the sequential specification.
func (op exactOp) apply(s triple) (next, result triple) {
	switch op.verb {
	case "read":
		result = s
	case "add":
		s[0] += op.n
		result = s
	case "set":
		s[0] = op.n
	case "swap":
		if s[0] == op.old {
			s[0], result[0] = op.n, 1
		}
	case "take":
		s, result = triple{}, s
	case "transfer":
		s[op.from] -= op.n
		s[op.to] += op.n
		result = triple{s[op.from], s[op.to]}
	}
	return s, result
}

// exactModel takes a nil output for an unknown outcome. Such an operation never returns, so it may take
// effect at any later time, or after all others.
var exactModel = porcupine.Model{
	Init: func() any { return triple{} },
	Step: func(state, input, output any) (bool, any) {
		next, result := input.(exactOp).apply(state.(triple))
		return output == nil || output == result, next
	},
}

// workloads return the writes to choose from, given a new value and the last one seen.
var workloads = map[string]func(fresh, seen int64) []exactOp{
	"counter": func(fresh, _ int64) []exactOp { return []exactOp{{verb: "add", n: fresh}} },
	"register": func(fresh, seen int64) []exactOp {
		return []exactOp{{verb: "set", n: fresh}, {verb: "swap", old: seen, n: fresh}}
	},
	"lock": func(fresh, seen int64) []exactOp {
		return []exactOp{{verb: "swap", n: fresh}, {verb: "swap", old: cmp.Or(seen, fresh)}}
	},
	"ticket": func(fresh, _ int64) []exactOp {
		return []exactOp{{verb: "set", n: fresh}, {verb: "take"}, {verb: "take"}}
	},
	hotBank:   randomTransfer,
	quietBank: randomTransfer,
}

// Transactions at a hot bank queue for each other's locks, so their time says nothing about faults. A
// quiet bank runs one at a time.
const hotBank, quietBank = "hot-bank", "quiet-bank"

func randomTransfer(fresh, _ int64) []exactOp {
	accounts := rand.Perm(len(triple{}))
	return []exactOp{{verb: "transfer", n: fresh, from: accounts[0], to: accounts[1]}}
}

// maxOpen is the number of unknown outcomes after which an object is only read. The cost of the check
// is exponential in them.
const maxOpen = 4

// exactObject is the keys that share a history.
type exactObject struct {
	workload string
	keys     []string

	mu          sync.Mutex
	history     []porcupine.Operation
	fresh, seen int64
	open        int
}

func (o *exactObject) nextOp() exactOp {
	o.mu.Lock()
	defer o.mu.Unlock()
	if rand.IntN(3) == 0 || o.open >= maxOpen {
		return exactOp{verb: "read"}
	}
	o.fresh += 1 + rand.Int64N(100)
	writes := workloads[o.workload](o.fresh, o.seen)
	return writes[rand.IntN(len(writes))]
}

// record adds an operation. Its result is nil if the outcome is unknown.
func (o *exactObject) record(op exactOp, result any, call, end time.Duration, note string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case result == nil:
		o.open++
		end = math.MaxInt64
	case op.verb == "read":
		o.seen = result.(triple)[0]
	case op.verb == "set", result == triple{1}:
		o.seen = op.n
	}
	o.history = append(o.history, porcupine.Operation{Input: op, Output: result, Call: int64(call), Return: int64(end), Metadata: note})
}

// check judges a history that ends with a read after the load. It returns "lost" if only that read is
// wrong, and "" if all is linearizable.
func (o *exactObject) check() string {
	switch porcupine.CheckOperationsTimeout(exactModel, o.history, time.Minute) {
	case porcupine.Ok:
		return ""
	case porcupine.Unknown:
		return "undecided"
	}
	if porcupine.CheckOperationsTimeout(exactModel, o.history[:len(o.history)-1], time.Minute) == porcupine.Ok {
		return "lost"
	}
	return "violation"
}

// describe lists the history, and marks what the longest linearization leaves out.
func (o *exactObject) describe() string {
	_, info := porcupine.CheckOperationsVerbose(exactModel, o.history, time.Second)
	longest := slices.MaxFunc(append(info.PartialLinearizations()[0], nil), func(a, b []int) int { return len(a) - len(b) })
	var b strings.Builder
	for i, op := range o.history {
		mark := "!"
		if slices.Contains(longest, i) {
			mark = " "
		}
		fmt.Fprintf(&b, "%s %.4f to %.4f %+v = %v %s\n", mark, float64(op.Call)/1e9, float64(op.Return)/1e9, op.Input, op.Output, op.Metadata)
	}
	return b.String()
}

func TestExactHistoryCheck(t *testing.T) {
	type step struct {
		op     exactOp
		result any
	}
	read := func(n triple) step { return step{exactOp{verb: "read"}, n} }
	add, take := exactOp{verb: "add", n: 5}, step{exactOp{verb: "take"}, triple{5}}
	lock := func(n int64) step { return step{exactOp{verb: "swap", n: n}, triple{1}} }
	for name, c := range map[string]struct {
		want  string
		steps []step
	}{
		"maybe, never":    {"", []step{{add, nil}, read(triple{})}},
		"maybe, late":     {"", []step{{add, nil}, read(triple{}), read(triple{5})}},
		"maybe, twice":    {"violation", []step{{add, nil}, read(triple{10}), read(triple{10})}},
		"stale read":      {"violation", []step{{add, triple{5}}, read(triple{}), read(triple{5})}},
		"lost write":      {"lost", []step{{add, triple{5}}, read(triple{})}},
		"two holders":     {"violation", []step{lock(1), lock(2), read(triple{2})}},
		"taken twice":     {"violation", []step{lock(5), take, take, read(triple{})}},
		"half a transfer": {"violation", []step{{exactOp{verb: "transfer", n: 5, to: 1}, nil}, read(triple{-5}), read(triple{-5, 5})}},
	} {
		var o exactObject
		for i, s := range c.steps {
			o.record(s.op, s.result, time.Duration(2*i), time.Duration(2*i+1), "")
		}
		if got, text := o.check(), o.describe(); got != c.want || strings.Contains(text, "!") != (c.want != "") {
			t.Errorf("%s: %q, want %q\n%s", name, got, c.want, text)
		}
	}
}
