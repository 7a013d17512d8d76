package tasks

import (
	"container/list"
	"slices"
)

// rankedList is the entries of a group in a Queue that are all first tries, or all retries. Their order is that of a
// rankedLine: the highest calls.Chain.Rank goes first, but only maxOvertakes in a row pass the one that has waited longest.
type rankedList struct {
	ranks     []*rankEntries // those that have entries, the highest first
	entries   int
	overtakes int
}

type rankEntries struct {
	list.List
	rank uint8
}

func (r *rankEntries) first() *Entry { return r.Front().Value.(*Entry) }

func (l *rankedList) find(rank uint8) (i int, found bool) {
	return slices.BinarySearchFunc(l.ranks, rank, func(r *rankEntries, rank uint8) int { return int(rank) - int(r.rank) })
}

// add puts e behind the others of its rank.
func (l *rankedList) add(e *Entry) {
	i, found := l.find(e.rank)
	if !found {
		l.ranks = slices.Insert(l.ranks, i, &rankEntries{rank: e.rank})
	}
	e.place = l.ranks[i].PushBack(e)
	l.entries++
}

// addFirst puts e before the others of its rank.
func (l *rankedList) addFirst(e *Entry) {
	l.add(e)
	i, _ := l.find(e.rank)
	l.ranks[i].MoveToFront(e.place)
}

func (l *rankedList) remove(e *Entry) {
	i, _ := l.find(e.rank)
	l.ranks[i].Remove(e.place)
	if l.ranks[i].Len() == 0 {
		l.ranks = slices.Delete(l.ranks, i, i+1)
	}
	e.place = nil
	l.entries--
}

// next returns the entry that is to start next, and counts whether it overtakes the oldest. l must not be empty.
func (l *rankedList) next() *Entry {
	highest := l.ranks[0].first()
	oldest := highest
	for _, r := range l.ranks {
		if r.first().time < oldest.time {
			oldest = r.first()
		}
	}
	if highest == oldest || l.overtakes >= maxOvertakes {
		l.overtakes = 0
		return oldest
	}
	l.overtakes++
	return highest
}
