package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// unit is what one unit of a load costs, in the client and three nodes together.
type unit struct {
	name      string
	own       float64 // the instructions of Ringcore's functions
	total     float64 // with Go's runtime, the libraries and the simulator
	functions profile // Ringcore's
}

// profile is the instructions of each function, without those of the functions that it calls.
type profile map[string]float64

const module = "github.com/ringcore/ringcore"

// notCounted matches the module's functions that are not on a unit's way: the simulator, the metadata's raft group, and the
// scrub of the commit log. The last two run by the clock, and would only add noise.
var notCounted = regexp.MustCompile(`^/(internal/testkit/|tools/|metadata\.|vnodes/storage/wal\..*(scrub|verify|decode|checksumAt))`)

// typeArguments matches what the compiler adds to the name of a generic function.
var typeArguments = regexp.MustCompile(`\[.*\]`)

// count runs a test program of package work under cachegrind.
func count(program, only string) ([]unit, error) {
	dir, err := os.MkdirTemp("", "instructions")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	cmd := exec.Command("valgrind", "--quiet", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file="+filepath.Join(dir, "%p"),
		program, "-only", only)
	// One processor and no collector, so that the real clock decides as little as possible. Valgrind mishandles the signals
	// with which Go preempts.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1",
		"RINGCORE_TEST_JOB=bench", "RINGCORE_TEST_COUNTED=1", "RINGCORE_SIM_SEED=1")
	output, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("run %s under valgrind: %w\n%s", program, err, output)
	}
	return readUnits(string(output), dir)
}

// readUnits computes the units from what TestWork has printed, and from the files of its marks in dir.
func readUnits(output, dir string) (all []unit, _ error) {
	for line := range strings.Lines(output) {
		var name string
		var units float64
		var marks [3]string
		if _, err := fmt.Sscanf(line, "measured %s %f %s %s %s", &name, &units, &marks[0], &marks[1], &marks[2]); err != nil {
			continue
		}
		var profiles [3]profile
		for i, mark := range marks {
			text, err := os.ReadFile(filepath.Join(dir, mark))
			if err != nil {
				return nil, err
			}
			profiles[i] = parseProfile(string(text))
		}
		all = append(all, newUnit(name, units, profiles[0], profiles[1], profiles[2]))
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("nothing was counted: tools/bench/instructions/work lists the units\n%s", output)
	}
	return all, nil
}

// newUnit takes the window at rest off the window with the work. The profiles count from the start of the process.
func newUnit(name string, units float64, began, rested, worked profile) unit {
	u := unit{name: name, functions: make(profile)}
	for function := range worked {
		atRest := rested[function] - began[function]
		atWork := worked[function] - rested[function]
		n := (atWork - atRest) / units
		u.total += n
		if path, ours := strings.CutPrefix(function, module); ours && !notCounted.MatchString(path) {
			u.own += n
			u.functions[strings.TrimPrefix(path, "/")] = n
		}
	}
	return u
}

// parseProfile reads a file of cachegrind. It has a line "fn=NAME" for each function, and then lines "LINE COUNT".
func parseProfile(text string) profile {
	p := make(profile)
	var function string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if name, ok := strings.CutPrefix(line, "fn="); ok {
			function = typeArguments.ReplaceAllString(name, "")
			continue
		}
		number, count, _ := strings.Cut(line, " ")
		_, notALine := strconv.Atoi(number)
		n, notACount := strconv.ParseFloat(count, 64)
		if notALine == nil && notACount == nil {
			p[function] += n
		}
	}
	return p
}
