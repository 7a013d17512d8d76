package main

import (
	"errors"
	"fmt"
	"maps"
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
	defer func() { _ = os.RemoveAll(dir) }()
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
	atRest := make(map[string]profile)
	for line := range strings.Lines(output) {
		var name, before, after string
		var units float64
		if _, err := fmt.Sscanf(line, "measured %s %f %s %s", &name, &units, &before, &after); err != nil {
			continue
		}
		window, err := readWindow(filepath.Join(dir, before), filepath.Join(dir, after))
		switch {
		case err != nil:
			return nil, err
		case units == 0:
			atRest[name] = window
		default:
			all = append(all, newUnit(name, units, window.minus(atRest[name])))
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("nothing was counted: tools/bench/instructions/work lists the units\n%s", output)
	}
	return all, nil
}

// readWindow returns the instructions between two marks, whose files count from the start of the process.
func readWindow(before, after string) (profile, error) {
	earlier, err1 := os.ReadFile(before)
	later, err2 := os.ReadFile(after)
	return parseProfile(string(later)).minus(parseProfile(string(earlier))), errors.Join(err1, err2)
}

func (p profile) minus(other profile) profile {
	difference := maps.Clone(p)
	for function, n := range other {
		difference[function] -= n
	}
	return difference
}

// newUnit returns the mean of so many units, which together have caused work.
func newUnit(name string, units float64, work profile) unit {
	u := unit{name: name, functions: make(profile)}
	for function, sum := range work {
		n := sum / units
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
