// Command neighbours is make bench NAME=neighbours. It shows what a hot key or slow queries do to other callers. Each
// row starts three nodes of its own binary. Calls are sent at a fixed rate, however long earlier ones take.
//
// It exits with 1 if a goal is missed, and with 2 if a result is wrong or it cannot measure.
package main

import (
	"flag"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
)

const (
	nodes      = 3
	partitions = 16
)

var length = flag.Duration("length", 20*time.Second, "length of a load")

var rows = []local.Row{
	{Name: "wait", Measure: hotKeys{keys: 1, load: 3}.measure},
	{Name: "compute", Measure: hotKeys{keys: 1, load: 3, computes: true}.measure},
	{Name: "tenfold", Measure: hotKeys{keys: 1, load: 10}.measure},
	{Name: "http", Measure: hotKeys{keys: 1, load: 3, overHTTP: true}.measure},
	{Name: "three-keys", Measure: hotKeys{keys: 3, load: 3}.measure},
	{Name: "retries", Measure: measureRetries},
	{Name: "queries", Measure: measureQueries},
	{Name: "beside-queries", Measure: putsBesideQueries{}.measure},
	{Name: "busy-cores", Measure: putsBesideQueries{computes: true}.measure},
}

func main() {
	cfg := ringcore.Config{Partitions: partitions, Services: []ringcore.Service{service}}
	local.Main(cli.Program{Config: cfg}, nodes, rows)
}
