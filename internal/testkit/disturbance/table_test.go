package disturbance

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

// noDisturbance has the routes that are not read with GET, and yet need no row.
var noDisturbance = map[string]string{
	"POST /v1/merge/{service}":             "it stores nothing",
	"POST /v1/services/{service}/{method}": "it runs coverage queries, which only read",
	"POST /v1/session":                     "it only sets a browser's cookie",
	"DELETE /v1/session":                   "it only clears that cookie",
	"POST /v1/work/{service}/poll":         "it is how workers work, which is a workload",
	"POST /v1/work/{service}/report":       "as for poll",
	"POST /v1/work/{service}/command":      "as for poll",
}

func TestEachRouteThatChangesSomethingHasARow(t *testing.T) {
	text, err := os.ReadFile("../../../admin/openapi.json") // TestOpenAPIIsCurrent compares it with the routes
	if err != nil {
		t.Fatal(err)
	}
	var api struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal(text, &api); err != nil {
		t.Fatal(err)
	}
	var routes, listed []string
	for path, methods := range api.Paths {
		for method := range methods {
			if method != "get" && method != "head" {
				routes = append(routes, strings.ToUpper(method)+" "+path)
			}
		}
	}
	for route := range noDisturbance {
		listed = append(listed, route)
	}
	for _, row := range Table {
		listed = append(listed, row.Routes...)
	}
	for _, route := range routes {
		if !slices.Contains(listed, route) {
			t.Errorf("no row of the table lists %s: add one that calls it, or say in noDisturbance why it needs none", route)
		}
	}
	for _, route := range listed {
		if !slices.Contains(routes, route) {
			t.Errorf("%s is listed, and is no route of the HTTP API that changes something", route)
		}
	}
}

func TestRowsHaveNamesOfTheirOwn(t *testing.T) {
	seen := make(map[string]bool)
	for _, row := range Table {
		if seen[row.Name] || strings.ContainsAny(row.Name, "+&@:,") {
			t.Errorf("%q is used twice, or has a character that the names of cells and ONLY use", row.Name)
		}
		seen[row.Name] = true
	}
}

// Users' tests pass with these faults, and may not with others.
func TestRandomFaultsDrawsWhatItAlwaysHas(t *testing.T) {
	const want = "power failure, kill -9, stop, pause, isolation, no connections in, no connections out, no packets in, " +
		"no packets out, broken link, one-way link, stalling process, slow network, packet loss, slow disk, throttled disk, " +
		"hung disk, full disk, disk without a free byte, failing disk, wrong clock, restarts, split, random broken links, " +
		"power failure of all, all disks full, all disks throttled, " +
		"power failure of a worker, stop of a worker, pause of a worker, isolation of a worker, slow network of a worker"
	var names []string
	for _, row := range slices.Concat(publicFaults, publicWorkerFaults) {
		names = append(names, row.Name)
	}
	if got := strings.Join(names, ", "); got != want {
		t.Errorf("RandomFaults draws from: %s", got)
	}
}
