//go:build linux && (amd64 || arm64)

// Idle prints what services and partitions cost while they have little or nothing to do. It starts clusters of its own
// binary on loopback, with default settings, and uses only API that release 7569c43 has. It needs Linux.
//
// It exits with 1 if a goal is missed, and with 2 if a result is wrong or it cannot measure.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	fewServices, manyServices = 3, 30

	idleGoal    = 1.3 // times the CPU with few services
	restartGoal = 5
	diskGoal    = 100 // kB for a run, on all nodes together
	runEvery    = 100 * time.Millisecond
)

var (
	port       = flag.Int("port", 17500, "the first of 120 ports on 127.0.0.1")
	only       = flag.String("only", "idle,reports,restart,join,disk", "the rows to measure")
	partitions = flag.Int("partitions", 64, "the size of the ring")
	rest       = flag.Duration("rest", 100*time.Second, "time from the last write to the first measurement")
	window     = flag.Duration("window", 2*time.Minute, "how long idle CPU is measured")
	length     = flag.Duration("length", 20*time.Minute, "how long workflows run for the row disk")
	soft       = flag.Bool("soft", false, "exit with 0 even if a goal is missed")
)

var (
	ctx    = context.Background()
	missed bool
)

func wanted(row string) bool { return strings.Contains(*only, row) }

// verdict compares a figure with its goal, which is 0 for none.
func verdict(figure, goal float64) string {
	switch {
	case goal == 0:
		return ""
	case figure > goal:
		missed = true
		return fmt.Sprintf("goal %g MISSED", goal)
	}
	return fmt.Sprintf("goal %g", goal)
}

// compareServices measures two clusters at the same time, so that other work on the machine affects both alike.
func compareServices() {
	few, many := startCluster(*port, fewServices), startCluster(*port+40, manyServices)
	row := func(name string, goal float64, measure func(*cluster) float64) {
		var a, b float64
		var both sync.WaitGroup
		both.Go(func() { a = measure(few) })
		both.Go(func() { b = measure(many) })
		both.Wait()
		fmt.Printf("%-28s %8.1f %8.1f %6.2f  %s\n", name, a, b, b/a, verdict(b/a, goal))
	}
	many.addToAll(1)
	few.addToAll(1)
	time.Sleep(*rest)
	fmt.Printf("%-28s %8d %8d %6s\n", "services", fewServices, manyServices, "times")
	row("idle: % of a core", idleGoal, (*cluster).measureIdle)
	row("goroutines of a node", 0, func(c *cluster) float64 { return float64(c.used().Goroutines / len(c.nodes)) })
	if wanted("reports") {
		for _, path := range []string{"/metrics", "/v1/cluster/status"} {
			row(path+": CPU ms", 0, func(c *cluster) float64 {
				return c.cpuOf(func() { must(path, get(c.url(0, adminPort, path), nil)) })
			})
		}
	}
	if wanted("restart") {
		row("restart: CPU ms", restartGoal, func(c *cluster) float64 { return c.cpuOf(c.restart) })
	}
	if wanted("join") {
		row("join: CPU ms", 0, func(c *cluster) float64 { return c.cpuOf(c.join) })
	}
	for _, c := range []*cluster{few, many} {
		c.addToAll(2)
		c.stop()
	}
}

// addToAll adds to two keys a partition in each service, and checks the sums.
func (c *cluster) addToAll(want int) {
	var calls errgroup.Group
	calls.SetLimit(16)
	for service := range c.services {
		for key := range 2 * *partitions {
			calls.Go(func() error {
				got, err := add(service).Do(ctx, c.caller, strconv.Itoa(key), Count{1})
				return expect(want, got.N, err)
			})
		}
	}
	must("a command", calls.Wait())
}

func (c *cluster) measureIdle() (percent float64) {
	before, began := c.used(), time.Now()
	time.Sleep(*window)
	return 100 * float64(c.used().CPU-before.CPU) / float64(time.Since(began))
}

// cpuOf returns the milliseconds that all nodes spend during work.
func (c *cluster) cpuOf(work func()) float64 {
	before := c.used()
	work()
	return (c.used().CPU - before.CPU).Seconds() * 1000
}

// aftermath is counted with a restart or a join, since some of their work comes after the cluster is healthy.
const aftermath = 10 * time.Second

func (c *cluster) restart() {
	c.stopNode(2)
	c.startNode(2)
	c.settle()
	time.Sleep(aftermath)
}

func (c *cluster) join() {
	c.startNode(len(c.nodes))
	c.settle()
	time.Sleep(aftermath)
}

// measureDisk counts until the nodes have stopped, which flushes all that they have put off.
func measureDisk() {
	c := startCluster(*port+80, 0)
	run := func(key string) {
		must("start", checkout.Start(ctx, c.caller, key, Order{Customer: key, Item: "Stoneware mug, blue, 350 ml", Cents: 1299}))
		got, err := checkout.Result(ctx, c.caller, key)
		must("result", expect(3, got.Steps, err))
	}
	for i := range 4 * *partitions { // creates the files
		run(fmt.Sprint("first-", i))
	}
	before := c.used()
	runs := int(*length / runEvery)
	var all sync.WaitGroup
	pace := time.Tick(runEvery)
	for i := range runs {
		<-pace
		all.Go(func() { run(fmt.Sprintf("order-%08x", uint32(i)*2654435761)) })
	}
	all.Wait()
	running := c.used()
	c.stop()
	each := func(u usage) float64 { return float64(u.Written-before.Written) / 1000 / float64(runs) }
	total := each(c.used())
	if total == 0 {
		end(2, "FAILED: the system has counted no writes: set TMPDIR to a directory on a disk\n")
	}
	fmt.Printf("disk: %.0f kB for each of %d runs, %.0f before the last flush  %s\n", total, runs, each(running), verdict(total, diskGoal))
}

func expect(want, got int, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("got %d, want %d", got, want)
	}
	return err
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "start" {
		serve()
		return
	}
	flag.Parse()
	stopped, _ := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(stopped, func() { end(2, "interrupted\n") })
	var err error
	dir, err = os.MkdirTemp("", "idle")
	must("directory", err)
	if *only != "disk" {
		compareServices()
	}
	if wanted("disk") {
		measureDisk()
	}
	if missed && !*soft {
		end(1, "")
	}
	end(0, "")
}
