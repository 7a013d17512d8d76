package matrix

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
)

// shape is a cluster.
type shape struct {
	nodes, replicas int
	inMemory        bool
}

// A move is a row and its victim.
type move struct {
	row disturbance.Row
	// victim is a role, or a number that counts the nodes from the lowest ID on. It is empty if the row has none.
	victim string
	// atOnce has it follow the move before it without a pause.
	atOnce bool
}

// A cell is one case of the matrix. Each move begins before the earlier ones are healed.
type cell struct {
	shape
	only  string // the name of its only workload; empty for all
	moves []move
}

// roles has the names of the victims.
var roles = []struct {
	name string
	role disturbance.Roles
}{{"leader", disturbance.Leader}, {"follower", disturbance.Follower}, {"voter", disturbance.Voter}, {"worker", disturbance.Worker}}

// String returns the cell's name. A move follows "+" after a pause, and "&" at once.
func (c cell) String() string {
	var name strings.Builder
	if c.only != "" {
		fmt.Fprintf(&name, "%s, ", c.only)
	}
	fmt.Fprintf(&name, "%d nodes, %d replicas", c.nodes, c.replicas)
	if c.inMemory {
		name.WriteString(", in memory")
	}
	for i, m := range c.moves {
		switch {
		case i == 0:
			name.WriteString(": ")
		case m.atOnce:
			name.WriteString(" & ")
		default:
			name.WriteString(" + ")
		}
		name.WriteString(m.row.Name)
		if m.victim != "" {
			name.WriteString("@" + m.victim)
		}
	}
	return name.String()
}

var (
	cellName = regexp.MustCompile(`^(?:([a-z ]+), )?(\d) nodes, (\d) replicas(, in memory)?: (.+)$`)
	moveName = regexp.MustCompile(`(?:^|([+&]) )([^+&@]*[^+&@ ])(?:@(\w+))?`)
)

// parseCell is the reverse of String.
func parseCell(name string) (c cell, _ error) {
	parts := cellName.FindStringSubmatch(name)
	if parts == nil {
		return c, fmt.Errorf(`%q is no cell: write it like "3 nodes, 2 replicas: drain@leader + join"`, name)
	}
	c.only, c.inMemory = parts[1], parts[4] != ""
	c.nodes, _ = strconv.Atoi(parts[2]) // they are digits
	c.replicas, _ = strconv.Atoi(parts[3])
	if c.only != "" && !slices.Contains(workloadNames(), c.only) {
		return c, fmt.Errorf("there is no workload %q: choose one of %q", c.only, workloadNames())
	}
	for _, m := range moveName.FindAllStringSubmatch(parts[5], -1) {
		row, found := disturbance.Find(m[2])
		if !found {
			return c, fmt.Errorf("the table of disturbances has no row %q", m[2])
		}
		victims := victimsOf(row, c.replicas)
		if row.Hits&disturbance.AnyNode != 0 {
			for i := range c.nodes {
				victims = append(victims, fmt.Sprint(i+1))
			}
		}
		if !slices.Contains(victims, m[3]) {
			return c, fmt.Errorf("%s cannot hit %q in this cluster: choose one of %q", row.Name, m[3], victims)
		}
		c.moves = append(c.moves, move{row, m[3], m[1] == "&"})
	}
	return c, nil
}

// victimsOf returns the roles that a row can hit; only "" if it has no victim.
func victimsOf(row disturbance.Row, replicas int) (victims []string) {
	if row.Hits == 0 {
		return []string{""}
	}
	for _, r := range roles {
		exists := r.role != disturbance.Follower || replicas > 1
		if row.Hits&r.role != 0 && exists {
			victims = append(victims, r.name)
		}
	}
	return victims
}

// has reports whether some row of the cell meets a condition.
func (c cell) has(meets func(disturbance.Row) bool) bool {
	return slices.ContainsFunc(c.moves, func(m move) bool { return meets(m.row) })
}

// hasRow reports whether the cell has one of the named rows.
func (c cell) hasRow(names ...string) bool {
	return c.has(func(row disturbance.Row) bool {
		return slices.ContainsFunc(names, func(name string) bool { return disturbance.Named(name).Name == row.Name })
	})
}

// planned reports whether nothing goes wrong in the cell.
func (c cell) planned() bool { return !c.has(func(row disturbance.Row) bool { return !row.Planned }) }

func (c cell) hitsWorker() bool {
	return c.has(func(row disturbance.Row) bool { return row.Hits == disturbance.Worker })
}

// troublesProvider reports whether the calls of all tasks fail or hang for a while.
func (c cell) troublesProvider() bool {
	return c.has(func(row disturbance.Row) bool { return row.Kind == disturbance.Outages && row.Hits == 0 })
}
