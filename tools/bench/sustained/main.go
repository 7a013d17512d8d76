//go:build linux && (amd64 || arm64)

// Command sustained is make bench NAME=sustained. It measures nodes whose data exceed their memory, each on a throttled
// loop device. docs/maintainers/benchmarks.md describes the rows and the scale.
//
//	sustained [flags] NAME=BINARY...
//
// It runs each row with each binary. The names postgres, pebble and dbos take the program of tools/bench/stores.
// It needs root, and a network namespace of its own because its ports are fixed.
//
// It exits with 1 if the last Ringcore binary misses a goal, and with 2 if it cannot measure.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

var (
	only      = flag.String("only", "", "rows, with commas between; all if empty")
	length    = flag.Duration("length", time.Minute, "length of a measurement")
	scale     = flag.Int("scale", 12, "divides data, memory and memtables: 1 to 12")
	memory    = flag.Int("memory", 2048, "MiB of memory of a server, before scaling")
	buffer    = flag.Int("buffer", 0, "MiB of --write-buffer, before scaling; 0 for none")
	valueSize = flag.Int("size", 1000, "bytes of a value")
	age       = flag.Float64("age", 0.5, "random overwrites for each record before a measurement")
	nodeCount = flag.Int("nodes", 1, "nodes in the rows that measure a rate")
	callers   = flag.Int("callers", 256, "concurrent callers")
	iops      = flag.Int("iops", 3000, "operations a second of a volume: half for reads, half for writes")
	mbps      = flag.Int("mbps", 125, "megabytes a second of a volume: half for reads, half for writes")
	parent    = flag.String("cgroup", "", "with cgroup v2: a group whose children have the controllers io and memory")
	logs      = flag.String("logs", "", "a folder that keeps the servers' logs; also prints progress")
	soft      = flag.Bool("soft", false, "exit with 0 if a goal is missed")
)

// The node that is scaled down.
const (
	fullMemtables  = 192 << 20
	fullPartitions = 64
	largestScale   = 12 // memtables have at least 16 MiB
)

type row struct {
	name      string
	gigabytes int      // of a node's data, before scaling
	peers     []string // that take part
	run       func(*trial, context.Context) error
}

// The peers.
var (
	stores  = []string{"postgres", "pebble"}
	engines = []string{"dbos"}
)

var rows = []row{
	{"put-4", 4, stores, (*trial).randomPuts},
	{"put-25", 25, stores, (*trial).randomPuts},
	{"ascending", 4, stores, (*trial).ascendingPuts},
	{"update", 4, nil, (*trial).updates},
	{"query", 4, nil, (*trial).coldQueries},
	{"run", 4, engines, (*trial).randomRuns},
	{"run-asc", 4, engines, (*trial).ascendingRuns},
	{"overload", 4, nil, (*trial).overload},
	{"faults", 4, nil, (*trial).faults},
	{"aged", 8, nil, (*trial).agedReads}, // at 4 GB a fast writer has the files rewritten before they age
	{"background", 8, nil, (*trial).background},
	{"rollback", 8, nil, (*trial).rollback},
}

// build is a program to measure.
type build struct{ name, binary string }

func (b build) isPeer() bool {
	return slices.Contains(stores, b.name) || slices.Contains(engines, b.name)
}

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE) // the devices must be removed even if nobody reads the output
	var r report
	err := run(ctx, &r)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sustained:", err)
		os.Exit(2)
	}
	if r.missed && !*soft {
		os.Exit(1)
	}
}

func run(ctx context.Context, r *report) error {
	chosen, err := chosenRows()
	if err != nil {
		return err
	}
	builds, err := chosenBuilds()
	if err != nil {
		return err
	}
	if *scale < 1 || *scale > largestScale {
		return fmt.Errorf("the scale must be from 1 to %d", largestScale)
	}
	if min(*valueSize, *nodeCount, *callers, *iops/2, *mbps) < 1 || *length < time.Second {
		return errors.New("size, nodes, callers, iops and mbps must be positive, and length at least 1s")
	}
	if own := slices.DeleteFunc(slices.Clone(builds), build.isPeer); len(own) > 0 {
		r.reference, r.judged = own[0], own[len(own)-1]
	}
	fmt.Printf("scale 1/%d: %d MiB of memory, %d MiB of memtables, %d partitions; %d IOPS, %d MB/s; values of %d bytes, age %g; %s\n",
		*scale, scaled(*memory<<20)>>20, memtables()>>20, partitions(), *iops, *mbps, *valueSize, *age, *length)
	var failures []error
	for _, row := range chosen {
		for _, b := range builds {
			if b.isPeer() && !slices.Contains(row.peers, b.name) {
				continue
			}
			t := &trial{row: row, build: b, report: r}
			if err := errors.Join(row.run(t, ctx), t.cleanUp()); err != nil {
				t.printf("FAILED: %v", err)
				failures = append(failures, fmt.Errorf("%s of %s has failed", row.name, b.name))
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
	return errors.Join(failures...)
}

func chosenRows() (chosen []row, _ error) {
	if *only == "" {
		return rows, nil
	}
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.IndexFunc(rows, func(r row) bool { return r.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no row %q: make bench lists them", name)
		}
		chosen = append(chosen, rows[i])
	}
	return chosen, nil
}

func chosenBuilds() (builds []build, _ error) {
	for _, arg := range flag.Args() {
		name, binary, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not NAME=BINARY", arg)
		}
		builds = append(builds, build{name, binary})
	}
	if len(builds) == 0 {
		return nil, errors.New("name what to measure, as NAME=BINARY")
	}
	return builds, nil
}

func scaled(n int) int { return n / *scale }

func memtables() int { return scaled(cmp.Or(*buffer<<20, fullMemtables)) }

// partitions keeps a file near its real size.
func partitions() int {
	n := fullPartitions
	for n/2 >= scaled(fullPartitions) {
		n /= 2
	}
	return n
}
