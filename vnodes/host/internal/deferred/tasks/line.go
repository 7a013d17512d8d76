package tasks

import (
	"maps"
	"math"
)

// maxOvertakes is how many tasks in a row may pass the one that has waited longest. So none starves, and at most one place
// in 16 goes to new work while begun work waits.
const maxOvertakes = 15

// Line is the tasks of one class that wait for a place. Those of the highest calls.Chain.Rank go first.
type Line struct {
	heads     map[uint8]Position // by rank: no task of it that waits lies before
	overtakes int                // since the task that had waited longest was last started
}

func (l *Line) clone() *Line { return &Line{heads: maps.Clone(l.heads), overtakes: l.overtakes} }

func (l *Line) add(rank uint8, at Position) {
	if head, waits := l.heads[rank]; !waits || at.before(head) {
		l.heads[rank] = at
	}
}

// oldest returns the rank of the task that has waited longest, and its position.
func (l *Line) oldest() (rank uint8, at Position) {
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
	rank      uint8
	tasks     int
	overtakes bool
}

// next returns whose turn it is. l is not empty.
func (l *Line) next() turn {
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
func (l *Line) use(t *turn) {
	t.tasks--
	if t.overtakes {
		l.overtakes++
	} else {
		l.overtakes = 0
	}
}
