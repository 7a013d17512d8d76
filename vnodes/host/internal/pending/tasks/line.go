package tasks

import (
	"maps"
	"math"
)

// maxOvertakes is how many tasks in a row may pass the one that has waited longest. So none starves, and at most one place
// in 16 goes to new work while begun work waits.
const maxOvertakes = 15

// Line is the tasks of one class that wait for a place. While both first tries and retries wait, each get half of the places.
// Mere turns would not do, since tries that hang would soon have all places.
type Line struct {
	parts [attempts]rankedLine
	tie   attempt // who is next if both have as many places
}

func (l *Line) clone() *Line {
	clone := *l
	for a := range attempts {
		clone.parts[a].heads = maps.Clone(l.parts[a].heads)
	}
	return &clone
}

func (l *Line) has(a attempt) bool { return len(l.parts[a].heads) > 0 }

// first is a time that no task of l is before.
func (l *Line) first() uint64 {
	_, fresh := l.parts[firstTry].oldest()
	_, retried := l.parts[retry].oldest()
	return min(fresh.Time, retried.Time)
}

// next returns whose turn it is. l is not empty.
func (l *Line) next(load *Load) turn {
	a := l.tie
	if load.running[a] > load.running[a.other()] {
		a = a.other()
	}
	if !l.has(a) {
		a = a.other()
	}
	t := l.parts[a].next()
	t.attempt = a
	if l.has(a.other()) {
		t.tasks = 1
	}
	return t
}

// use counts a task that has started in t.
func (l *Line) use(t *turn) {
	l.parts[t.attempt].use(t)
	l.tie = t.attempt.other()
}

// rankedLine is a part of a Line. The tasks of the highest calls.Chain.Rank go first.
type rankedLine struct {
	heads     map[uint8]Position // by rank: no task of it that waits lies before
	overtakes int                // since the task that had waited longest was last started
}

func (l *rankedLine) add(rank uint8, at Position) {
	if l.heads == nil {
		l.heads = make(map[uint8]Position)
	}
	if head, waits := l.heads[rank]; !waits || at.before(head) {
		l.heads[rank] = at
	}
}

// oldest returns the rank of the task that has waited longest, and its position.
func (l *rankedLine) oldest() (rank uint8, at Position) {
	at = End
	for r, head := range l.heads {
		if head.before(at) {
			rank, at = r, head
		}
	}
	return rank, at
}

// turn is the right of some tasks of one rank to start.
type turn struct {
	attempt   attempt
	rank      uint8
	tasks     int
	overtakes bool
}

// next returns whose turn it is. l is not empty.
func (l *rankedLine) next() turn {
	oldest, _ := l.oldest()
	highest := oldest
	for rank := range l.heads {
		highest = max(highest, rank)
	}
	switch {
	case len(l.heads) == 1:
		return turn{rank: oldest, tasks: math.MaxInt}
	case highest == oldest, l.overtakes >= maxOvertakes:
		return turn{rank: oldest, tasks: 1}
	}
	return turn{rank: highest, tasks: maxOvertakes - l.overtakes, overtakes: true}
}

// use counts a task that has started in t.
func (l *rankedLine) use(t *turn) {
	t.tasks--
	if t.overtakes {
		l.overtakes++
	} else {
		l.overtakes = 0
	}
}
