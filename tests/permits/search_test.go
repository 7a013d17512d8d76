package permits

import (
	"fmt"
	"slices"
)

// A move names a step from one state to the next.
type move struct {
	who, what string
}

func (m move) String() string { return m.who + " " + m.what }

// search visits all states that a world can reach, breadth first, until one is wanted. It returns the shortest way there, or nil,
// and how many states it has seen.
func (w world) search(wanted func(state) bool) (way []move, seen int) {
	states, parents := []state{{stage: w.first}}, []int32{-1}
	for i := range states[0].holders {
		states[0].holders[i].sees = w.first
	}
	known := map[state]struct{}{states[0]: {}}
	for i := 0; i < len(states); i++ {
		if wanted(states[i]) {
			return w.wayTo(i, states, parents), len(states)
		}
		w.steps(states[i], func(next state, _ move) {
			if _, old := known[next]; !old {
				known[next] = struct{}{}
				states, parents = append(states, next), append(parents, int32(i))
			}
		})
	}
	return nil, len(states)
}

func (w world) wayTo(last int, states []state, parents []int32) (way []move) {
	for at := last; at > 0; at = int(parents[at]) {
		var found move
		w.steps(states[parents[at]], func(next state, m move) {
			if next == states[at] {
				found = m
			}
		})
		way = append(way, found)
	}
	slices.Reverse(way)
	return way
}

func tell(way []move) (story string) {
	for i, m := range way {
		story += fmt.Sprintf("\n%3d. %v", i+1, m)
	}
	return story
}
