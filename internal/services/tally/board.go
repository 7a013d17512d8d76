package tally

import (
	"maps"
	"strings"
	"sync"
	"unicode"
)

const (
	// maxSeries is how many methods, outcomes and causes of a service are told apart, each. Further ones count as other.
	maxSeries = 256
	other     = "other"

	maxName  = 128 // bytes
	maxError = 200
)

// Board is the figures of one node. The zero value is ready, and safe for concurrent use.
type Board struct {
	mu      sync.RWMutex // held for a look-up or a copy
	methods series[MethodID, *Method]
	runs    series[Outcome, uint64]
	causes  series[Cause, struct{}]
	sources map[*Source]struct{}
}

// series is a map that bounds the keys of each service.
type series[K comparable, V any] struct {
	all  map[K]V
	used map[string]int
}

// admit returns key, or overflow if key is new and the service has too many. The caller stores a value under the result.
func (s *series[K, V]) admit(service string, key, overflow K) K {
	if _, known := s.all[key]; known {
		return key
	}
	if s.all == nil {
		s.all = make(map[K]V)
		s.used = make(map[string]int)
	}
	if s.used[service] == maxSeries {
		return overflow
	}
	s.used[service]++
	return key
}

// Method returns the figures of a method. It allocates nothing for one that it knows.
func (b *Board) Method(service, kind string, name []byte) *Method {
	b.mu.RLock()
	m := b.methods.all[MethodID{service, kind, string(name)}]
	b.mu.RUnlock()
	if m != nil {
		return m
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	id := b.methods.admit(service, MethodID{service, kind, printable(string(name), maxName)}, MethodID{service, kind, other})
	if b.methods.all[id] == nil {
		b.methods.all[id] = &Method{id: id}
	}
	return b.methods.all[id]
}

// Outcome is a way in which runs of a workflow end.
type Outcome struct{ Service, Workflow, Name string }

// CountRun counts a run that has ended.
func (b *Board) CountRun(o Outcome) {
	o = Outcome{o.Service, printable(o.Workflow, maxName), printable(o.Name, maxName)}
	b.mu.Lock()
	defer b.mu.Unlock()
	o = b.runs.admit(o.Service, o, Outcome{o.Service, other, other})
	b.runs.all[o]++
}

// Runs returns how many runs have ended on this node.
func (b *Board) Runs() map[Outcome]uint64 {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return maps.Clone(b.runs.all)
}

// The states of runs that need an operator.
const (
	RunFailed = "failed"
	RunHeld   = "held"
)

// Cause says why runs need an operator; see vnodes.Tx.MarkRun.
type Cause struct {
	Service  string `json:"service"`
	Workflow string `json:"workflow"`
	State    string `json:"state"`
	Method   string `json:"method,omitempty"`
}

// Cause returns c with the labels under which it is reported.
func (b *Board) Cause(c Cause) Cause {
	c.Workflow = printable(c.Workflow, maxName)
	c.Method = printable(c.Method, maxName)
	if c.State != RunHeld {
		c.State = RunFailed
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c = b.causes.admit(c.Service, c, Cause{c.Service, other, c.State, other})
	b.causes.all[c] = struct{}{}
	return c
}

// printable cuts text after n bytes, and replaces what a terminal or a label cannot show.
func printable(text string, n int) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text[:min(len(text), n)])
}
