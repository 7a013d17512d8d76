package taskcall

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/cespare/xxhash/v2"
)

const (
	// minPerSecond is the lowest rate. A rate is kept only in memory, which is no place for a daily quota.
	minPerSecond = 1.0 / 60
	maxPerSecond = 1e6

	// limitedOnNode is how many tries of a task with a Limit run on a node, unless the task asks for another number.
	limitedOnNode = 4096
	maxGroupName  = 128
)

// LimitCapability says that all members know limits and groups.
const LimitCapability = "task-limits"

// Limit is typed.Limit.
type Limit struct {
	AtOnce    int     `json:"at_once,omitempty"`
	PerSecond float64 `json:"per_second,omitempty"`
}

// Set reports whether l limits anything.
func (l Limit) Set() bool { return l != Limit{} }

// And returns the limit that obeys both l and other.
func (l Limit) And(other Limit) Limit {
	return Limit{AtOnce: stricter(l.AtOnce, other.AtOnce), PerSecond: stricter(l.PerSecond, other.PerSecond)}
}

func stricter[T int | float64](a, b T) T { return cmp.Or(min(a, b), max(a, b)) }

func (l Limit) String() string {
	var parts []string
	if l.AtOnce > 0 {
		parts = append(parts, fmt.Sprintf("%d at once", l.AtOnce))
	}
	switch {
	case l.PerSecond >= 1:
		parts = append(parts, fmt.Sprintf("%.7g a second", l.PerSecond))
	case l.PerSecond > 0:
		parts = append(parts, fmt.Sprintf("%.4g a minute", 60*l.PerSecond))
	}
	return strings.Join(parts, " and ")
}

func (p *Policy) checkLimit() error {
	rate := p.Limit.PerSecond
	inRange := rate >= minPerSecond && rate <= maxPerSecond
	switch {
	case p.Limit.AtOnce < 0 || p.Limit.AtOnce > maxAtOnce:
		return fmt.Errorf("the task %q has Limit.AtOnce %d: choose 1 to %d", p.Name, p.Limit.AtOnce, maxAtOnce)
	case rate != 0 && !inRange:
		return fmt.Errorf("the task %q has Limit.PerSecond %v: choose one a minute (1.0/60) to a million. A Limit is not stored, so count a slower quota in a key's state", p.Name, rate)
	case p.Grouped && !p.Limit.Set():
		return fmt.Errorf("the task %q has LimitPer without a Limit: set Limit.AtOnce or Limit.PerSecond", p.Name)
	}
	return nil
}

// OnNode is how many tries of a task with a Limit may run on one node, in all its groups together.
func (p *Policy) OnNode() int { return cmp.Or(p.AtOnce, max(p.Limit.AtOnce, limitedOnNode)) }

// OutOfTime returns the failure of a task whose Retry.For has ended while it waited for its Limit.
func OutOfTime(lastError string) error {
	return fmt.Errorf("the task's Retry.For has ended while its next try waited for the Limit: %s", lastError)
}

// GroupPause returns for how long the error of a try asks its group to wait; 0 unless it is a BusyError.
func GroupPause(failure error) time.Duration {
	busy, isBusy := errors.AsType[*BusyError](failure)
	switch {
	case !isBusy:
		return 0
	case busy.Pause <= 0:
		return time.Second
	}
	return min(busy.Pause, patience)
}

// GroupName returns a short and printable name for what an author's function has returned. Different groups stay different.
func GroupName(group string) string {
	name := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, group[:min(len(group), maxGroupName)])
	if name == group {
		return name
	}
	return fmt.Sprintf("%s…%x", name, xxhash.Sum64String(group))
}
