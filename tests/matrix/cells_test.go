package matrix

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// shapes are the clusters that each row meets. A row that needs it gets a fourth node.
var shapes = []shape{{3, 1, false}, {3, 2, false}, {3, 3, false}, {3, 3, true}}

// fit returns the shape in which rows can be played, and whether there is one.
func (s shape) fit(rows ...disturbance.Row) (_ shape, ok bool) {
	for _, row := range rows {
		switch {
		case row.Needs&disturbance.Disk != 0 && s.inMemory,
			row.Needs&disturbance.TwoReplicas != 0 && s.replicas < 2,
			row.Needs&disturbance.ThreeReplicas != 0 && s.replicas != 3:
			return s, false
		case row.Needs&disturbance.SpareNode != 0:
			s.nodes++
		case row.Needs&disturbance.RoomForAReplica != 0 && s.replicas > 1:
			s.nodes++
		}
	}
	return s, true
}

// singles returns each row in each shape. With three replicas on disks it hits each victim, and otherwise one that is drawn.
// With all, it hits each in every shape.
func singles(r *rand.Rand, all bool) (cells []cell) {
	for _, row := range disturbance.Table {
		for _, s := range shapes {
			s, ok := s.fit(row)
			if !ok {
				continue
			}
			victims := victimsOf(row, s.replicas)
			if usual := s.replicas == 3 && !s.inMemory; !usual && !all {
				victims = []string{testcluster.Pick(r, victims)}
			}
			for _, victim := range victims {
				cells = append(cells, cell{shape: s, moves: []move{{row: row, victim: victim}}})
			}
		}
	}
	return cells
}

// pairs returns each ordered pair of rows once, unless the second needs a healthy cluster. It draws the shape, the victims and
// the pause between them.
func pairs(r *rand.Rand) (cells []cell) {
	for _, first := range disturbance.Table {
		for _, second := range disturbance.Table {
			if second.Needs&disturbance.Calm != 0 {
				continue
			}
			s := drawShape(r, first, second)
			cells = append(cells, cell{shape: s, moves: []move{
				{first, testcluster.Pick(r, victimsOf(first, s.replicas)), false},
				{second, testcluster.Pick(r, victimsOf(second, s.replicas)), r.IntN(2) == 0},
			}})
		}
	}
	return cells
}

// drawShape prefers those in which the rows leave the data a copy, since nothing is promised in the others.
func drawShape(r *rand.Rand, rows ...disturbance.Row) shape {
	var fitting, safe []shape
	for _, s := range shapes {
		s, ok := s.fit(rows...)
		if !ok {
			continue
		}
		fitting = append(fitting, s)
		if disturbance.LeaveACopy(rows, s.replicas, s.inMemory) {
			safe = append(safe, s)
		}
	}
	if len(safe) > 0 {
		return testcluster.Pick(r, safe)
	}
	return testcluster.Pick(r, fitting)
}

// triples returns the cells in which only the limits run: each order of three rows that change who may grant permits, on two
// to five nodes. On three and four nodes, an order with a split in the middle comes in all its variants. Of the others it draws
// one.
func triples(r *rand.Rand) (cells []cell) {
	const split = "new split"
	names := []string{split, "restart", "brief crash", "drain", "tasks move between nodes and workers"}
	for nodes := 2; nodes <= 5; nodes++ {
		for _, first := range names {
			for _, second := range names {
				for _, third := range names {
					all := variants(nodes, []string{first, second, third})
					if nodes != 3 && nodes != 4 || second != split {
						all = []cell{testcluster.Pick(r, all)}
					}
					cells = append(cells, all...)
				}
			}
		}
	}
	return cells
}

// variants returns three rows with each way for their victims to be the same node or others. It returns each
// twice: with a pause before the third row, and without, so that the nodes have not yet noticed the second.
func variants(nodes int, order []string) (cells []cell) {
	for _, victims := range [][]int{{1, 1, 1}, {1, 1, 2}, {1, 2, 1}, {1, 2, 2}, {1, 2, 3}} {
		if slices.Max(victims) > nodes {
			continue
		}
		c := cell{shape: shape{nodes: nodes, replicas: min(nodes, 3)}, only: "limits"}
		for i, name := range order {
			c.moves = append(c.moves, move{row: disturbance.Named(name), victim: fmt.Sprint(victims[i])})
		}
		racing := c
		racing.moves = slices.Clone(c.moves)
		racing.moves[2].atOnce = true
		cells = append(cells, c, racing)
	}
	return cells
}
