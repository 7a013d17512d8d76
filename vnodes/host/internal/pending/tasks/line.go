package tasks

import (
	"maps"
	"math"
)

// maxOvertakes is how many tasks in a row may pass the one that has waited longest. So none starves, and at most one place
// in 16 goes to new work while begun work waits.
const maxOvertakes = 15

// Line decides which of a class's waiting tasks gets the next place under its concurrency limit.
//
// The order of arrival fails in two ways. After an outage, retries would keep all new tasks waiting. Under overload,
// each workflow's next task would queue behind the first tasks of all newer ones, so that many begin and few finish. So
// a Line keeps two rules:
//   - While both first tries and retries wait, the kind with fewer running tries goes next. Merely alternating would
//     not do, since the kind whose tries hang would soon have all places.
//   - Within a kind, the highest calls.Chain.Rank (work that is further along) goes first, but at most maxOvertakes
//     tasks in a row pass the oldest.
//
// A Line holds no tasks, only a position in the stored lane for each kind and rank.
type Line struct {
	parts [attempts]rankedLine
	tie   attempt // the kind that goes next if both have equally many running tries
}

func (l *Line) clone() *Line {
	clone := *l
	for a := range attempts {
		clone.parts[a].heads = maps.Clone(l.parts[a].heads)
	}
	return &clone
}

func (l *Line) has(a attempt) bool { return len(l.parts[a].heads) > 0 }

// first returns a lower bound on the due times of l's tasks.
func (l *Line) first() uint64 {
	_, fresh := l.parts[firstTry].oldest()
	_, retried := l.parts[retry].oldest()
	return min(fresh.Time, retried.Time)
}

// next returns which kind and rank of tasks start next, and how many. l must not be empty.
func (l *Line) next(load *Load) quantum {
	a := l.tie
	if load.running[a] > load.running[a.other()] {
		a = a.other()
	}
	if !l.has(a) {
		a = a.other()
	}
	q := l.parts[a].next()
	q.attempt = a
	if l.has(a.other()) {
		q.tasks = 1
	}
	return q
}

// use counts a started task against q.
func (l *Line) use(q *quantum) {
	l.parts[q.attempt].use(q)
	l.tie = q.attempt.other()
}

// rankedLine is a part of a Line. The tasks of the highest calls.Chain.Rank go first.
type rankedLine struct {
	heads     map[uint8]Position // for each rank, where the scan for its next waiting task begins
	overtakes int                // how many tasks in a row have passed the oldest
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

// quantum is how many tasks of one kind and rank may start before the Line chooses again.
type quantum struct {
	attempt   attempt
	rank      uint8
	tasks     int
	overtakes bool
}

// next returns which rank of tasks starts next, and how many. l must not be empty.
func (l *rankedLine) next() quantum {
	oldest, _ := l.oldest()
	highest := oldest
	for rank := range l.heads {
		highest = max(highest, rank)
	}
	switch {
	case len(l.heads) == 1:
		return quantum{rank: oldest, tasks: math.MaxInt}
	case highest == oldest, l.overtakes >= maxOvertakes:
		return quantum{rank: oldest, tasks: 1}
	}
	return quantum{rank: highest, tasks: maxOvertakes - l.overtakes, overtakes: true}
}

// use counts a started task against q.
func (l *rankedLine) use(q *quantum) {
	q.tasks--
	if q.overtakes {
		l.overtakes++
	} else {
		l.overtakes = 0
	}
}
