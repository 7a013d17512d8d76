package tally

import (
	"slices"
	"sync"
	"time"
)

// Result is how a try has ended.
type Result uint8

// The results.
const (
	OK          Result = iota
	Failed             // an error, a panic or a timeout
	Refused            // the handler's decision, such as a declined card
	Postponed          // it has asked to be tried later, or waits for a release that has its method
	Interrupted        // by a cancel, or by its node
	results
)

func (r Result) String() string {
	return [results]string{"ok", "failed", "refused", "postponed", "interrupted"}[r]
}

// Bounds are the upper ends of the buckets of Tries.Took.
var Bounds = [...]time.Duration{
	time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond,
	time.Second, 3 * time.Second, 10 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute,
}

// Tries counts the tries of a method since the node's start.
type Tries struct {
	Results [results]uint64
	Took    [len(Bounds) + 1]uint64
	Seconds float64
}

// MethodID names the timers, messages, tasks or results of one method.
type MethodID struct {
	Service string `json:"service"`
	Kind    string `json:"kind"`
	Name    string `json:"name"`
}

// Method is the figures of one MethodID. It is safe for concurrent use.
type Method struct {
	id MethodID

	mu     sync.Mutex
	tries  Tries
	streak streak
}

// CountTry counts a try that ends now. err is not nil if it has Failed.
func (m *Method) CountTry(result Result, began time.Time, err error) {
	now := time.Now()
	took := now.Sub(began)
	bucket, _ := slices.BinarySearch(Bounds[:], took)
	var text string
	if result == Failed {
		text = err.Error()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tries.Results[result]++
	m.tries.Took[bucket]++
	m.tries.Seconds += took.Seconds()
	switch result {
	case Failed:
		m.streak.fail(now, text)
	case OK, Refused:
		m.streak.succeed()
	}
}

// A method keeps failing if one stored call has failed failingTries times and is failingTime old, or if its streak has
// such a lead and length. The streak is for calls that give up early, and so leave no record. From failingAge on, one
// failure of any kind is enough: a try may take long, or ask for a long pause.
const (
	failingTries = 3
	failingTime  = time.Minute
	failingAge   = 10 * time.Minute

	longestLead  = 20               // so this many successes end any streak
	streakLife   = 3 * time.Minute  // after the last failure
	recoveryTime = 20 * time.Second // the same, if a try has succeeded since
)

// streak is a period in which most tries have failed.
type streak struct {
	lead        int       // of failures over successes
	first, last time.Time // failures
	recovering  bool      // the last try has succeeded
	text        string    // of the last failure
}

func (s *streak) fail(now time.Time, text string) {
	if s.isOver(now) {
		*s = streak{first: now}
	}
	s.lead = min(s.lead+1, longestLead)
	s.last = now
	s.recovering = false
	s.text = text
}

func (s *streak) succeed() {
	s.lead = max(s.lead-1, 0)
	s.recovering = true
}

func (s *streak) isOver(now time.Time) bool {
	life := streakLife
	if s.recovering {
		life = recoveryTime
	}
	return s.lead == 0 || now.Sub(s.last) > life
}

func (m *Method) report(now time.Time) *MethodReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := &MethodReport{MethodID: m.id, Tries: m.tries}
	if s := &m.streak; !s.isOver(now) && s.lead >= failingTries && s.last.Sub(s.first) >= failingTime {
		r.Failing = now.Sub(s.first)
		r.Error = printable(s.text, maxError)
		r.NewestError = r.Error
		r.NewestAge = r.Failing
	}
	return r
}
