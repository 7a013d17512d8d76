package local

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
)

// Row is one measurement, on a new cluster.
type Row struct {
	Name    string
	Measure func(*Cluster) ([]Figure, error)
}

// Figure is a result of a row, with its goal if it has one.
type Figure struct {
	Name   string
	Value  float64
	Goal   string
	Missed bool
}

// AtLeast returns a figure with a lower bound.
func AtLeast(name string, value, least float64) Figure {
	return Figure{name, value, fmt.Sprintf("at least %.4g", least), value < least}
}

// AtMost returns a figure with an upper bound.
func AtMost(name string, value, most float64) Figure {
	return Figure{name, value, fmt.Sprintf("at most %.4g", most), value > most}
}

// Main is the main function of a benchmark of rows, and of its nodes. It exits with 1 if a goal is missed, and with 2
// if a row fails.
func Main(node cli.Program, nodes int, rows []Row) {
	if IsNode() {
		Serve(node)
		return
	}
	only := flag.String("only", "", "rows, with commas between; all if empty")
	soft := flag.Bool("soft", false, "exit with 0 if a goal is missed")
	flag.Parse()
	missed, err := measureRows(nodes, rows, *only)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if missed && !*soft {
		os.Exit(1)
	}
}

func measureRows(nodes int, rows []Row, only string) (missed bool, _ error) {
	chosen, err := choose(rows, only)
	if err != nil {
		return false, err
	}
	for _, row := range chosen {
		figures, err := row.onNewCluster(nodes)
		if err != nil {
			return false, fmt.Errorf("%s: %w", row.Name, err)
		}
		for _, f := range figures {
			verdict := ""
			if f.Missed {
				verdict = "MISSED"
				missed = true
			}
			fmt.Printf("%-15s %-40s %9.1f   %-15s %s\n", row.Name, f.Name, f.Value, f.Goal, verdict)
		}
	}
	return missed, nil
}

func choose(rows []Row, only string) (chosen []Row, _ error) {
	if only == "" {
		return rows, nil
	}
	for name := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(rows, func(r Row) bool { return r.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q: make bench lists them", name)
		}
		chosen = append(chosen, rows[i])
	}
	return chosen, nil
}

func (r Row) onNewCluster(nodes int) (_ []Figure, err error) {
	var c Cluster
	defer func() { err = errors.Join(err, c.Stop()) }()
	if err := c.Start(nodes, client.Config{}); err != nil {
		return nil, err
	}
	return r.Measure(&c)
}
