package matrix

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// sample is the cells that the gate runs, and with which make mutants must find the faults of permits, workers and memory. It
// has each shape, each victim, and most kinds of rows.
var sample = []string{
	"3 nodes, 3 replicas: isolation@leader",
	"3 nodes, 3 replicas: rolling restart@voter",
	"3 nodes, 3 replicas: power failure of a worker@worker",
	"3 nodes, 3 replicas: missing records@follower",
	"3 nodes, 3 replicas: switch-over",
	"3 nodes, 3 replicas: hot key",
	"3 nodes, 2 replicas: join",
	"3 nodes, 2 replicas: provider is down",
	"3 nodes, 1 replicas: resize",
	"4 nodes, 3 replicas, in memory: leave@leader",
	"3 nodes, 3 replicas: drain@leader + hung disk@follower",
	"keys, 3 nodes, 2 replicas: recover@voter & force-replace@voter",
	"limits, 5 nodes, 3 replicas: drain@1 + restart@2 & brief crash@3",
}

func TestSample(t *testing.T) {
	testenv.Slow(t)
	for _, name := range sample {
		t.Run(name, func(t *testing.T) { runCell(t, mustParse(t, name)) })
	}
}

func mustParse(t *testing.T, name string) cell {
	t.Helper()
	c, err := parseCell(name)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestEachCellCanBeNamed(t *testing.T) {
	r := testenv.Rand(t)
	for _, c := range slices.Concat(singles(r, true), triples(r), pairs(r)) {
		if got := mustParse(t, c.String()).String(); got != c.String() {
			t.Fatalf("%q is read as %q", c, got)
		}
	}
}

func TestEachRowIsPlayedInSomeCell(t *testing.T) {
	cells := singles(testenv.Rand(t), false)
	for _, row := range disturbance.Table {
		plays := func(c cell) bool {
			return c.hasRow(row.Name) && disturbance.LeaveACopy([]disturbance.Row{row}, c.replicas, c.inMemory)
		}
		if !slices.ContainsFunc(cells, plays) {
			t.Errorf("no workload meets %s", row.Name)
		}
	}
}

func TestSharesOfConsecutiveSeedsHaveAllCells(t *testing.T) {
	cells := singles(testenv.Rand(t), false)
	most := len(cells)/3 + 1
	seen := make(map[string]bool)
	for seed := range uint64(3) {
		chosen := share(cells, most, 7+seed)
		if len(chosen) > most {
			t.Errorf("a share has %d cells, of at most %d", len(chosen), most)
		}
		for _, c := range chosen {
			seen[c.String()] = true
		}
	}
	if len(seen) != len(cells) {
		t.Errorf("three shares have %d of %d cells", len(seen), len(cells))
	}
}

func TestExcusesNameGuaranteesWithConditions(t *testing.T) {
	page, err := os.ReadFile("../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range excuses {
		if !regexp.MustCompile(`(?m)^\| ` + e.guarantee + ` \|[^|]+\| [^| ]`).Match(page) {
			t.Errorf("there is no guarantee %s, or it has no conditions", e.guarantee)
		}
		for _, name := range e.workloads {
			if !slices.Contains(workloadNames(), name) {
				t.Errorf("the excuse of guarantee %s names %q, which is no workload", e.guarantee, name)
			}
		}
	}
}

func TestKnownFaultsCoverTheirExamples(t *testing.T) {
	faults, err := knownFaults()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		if !f.cells.MatchString(mustParse(t, f.example).String()) {
			t.Errorf("%s: its cells lack its example", f.title)
		}
		noWorkload := func(name string) bool { return !slices.Contains(workloadNames(), name) }
		noSymptom := func(name string) bool { return !slices.Contains(symptoms, symptom(name)) }
		if slices.ContainsFunc(f.workloads, noWorkload) || slices.ContainsFunc(f.symptoms, noSymptom) {
			t.Errorf("%s: it has an unknown workload or symptom", f.title)
		}
	}
}
