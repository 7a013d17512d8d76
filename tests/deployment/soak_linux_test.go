package deployment

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/deployed"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var scenarios = map[string]func(*site){
	"kubernetes-update":    rollingUpdate,
	"kubernetes-evictions": evictions,
	"kubernetes-scale":     growAndShrink,
	"kubernetes-diskless":  replaceDisklessPods,
	"kubernetes-canary":    canary,
	"kubernetes-lost-up":   loseVolumesWithOthersUp,
	"kubernetes-lost-down": loseVolumesWithOthersDown,
	"kubernetes-lost-most": loseMostVolumes,
	"kubernetes-outage":    totalOutage,
	"kubernetes-released":  fromReleasedFiles,
	"compose-update":       rollingUpdate,
	"compose-canary":       canary,
	"compose-lost-up":      loseVolumesWithOthersUp,
	"compose-lost-down":    loseVolumesWithOthersDown,
	"compose-lost-most":    loseMostVolumes,
	"compose-outage":       totalOutage,
	"compose-released":     fromReleasedFiles,
}

// chosen returns the scenarios whose name contains a word of ONLY.
func chosen(t *testing.T) []string {
	all := slices.Sorted(maps.Keys(scenarios))
	if testenv.Only() == nil {
		return all
	}
	var names []string
	for _, word := range testenv.Only() {
		matches := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.Contains(name, word) })
		if len(matches) == 0 {
			t.Fatalf("ONLY=%s matches none of %v", word, all)
		}
		names = append(names, matches...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestSoakDeployment(t *testing.T) {
	testenv.Soak(t, "deployment")
	names := chosen(t)
	if deployed.InWorld() {
		for _, name := range names {
			t.Run(name, func(t *testing.T) { scenarios[name](newSite(t, name)) }) // Isolate has selected one
		}
		return
	}
	dir, err := os.MkdirTemp(os.TempDir(), "ringcore-deployment-") //nolint:usetesting // the logs outlive a failure
	must(t, err)
	t.Cleanup(func() {
		if !t.Failed() {
			must(t, os.RemoveAll(dir))
		}
	})
	buildImages(t, dir, names)
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			deployed.Isolate(t, filepath.Join(dir, name))
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
}
