package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// row is a benchmark that adds lines to the table.
type row struct {
	name    string
	measure func(*bench, context.Context) error
	dataSet string // consecutive rows with the same data set share their servers
}

var rows = []row{
	{"put", (*bench).put, "small"},
	{"get", (*bench).get, "small"},
	{"resp", (*bench).resp, "small"},
	{"partitions", (*bench).partitions, "small"},
	{"bulk", (*bench).bulk, "bulk"},
	{"raft", (*bench).raft, "raft"},
	{"large", (*bench).large, "values"},
	{"growth", (*bench).growth, "records"},
	{"memory", (*bench).memory, "records"},
	{"disk", (*bench).disk, "records"},
	{"slow", (*bench).slow, "slow"},
	{"settle", (*bench).settle, "settle"},
	{"reboot", (*bench).reboot, "reboot"},
	{"resize", (*bench).resize, "resize"},
	{"join", (*bench).join, "join"},
	{"replace", (*bench).replace, "replace"},
}

// bench is one run.
type bench struct {
	binary      string
	dir         string
	rows        []string // empty for all
	duration    time.Duration
	timeout     time.Duration
	rounds      int
	keys        int
	records     int
	joinMB      int
	joinValue   int
	joinLoad    int
	cgroup      string
	json        string
	experiments string
	reference   string

	report   report
	work     string // the folder of the current data set
	clusters map[string]*cluster
	cleanups []func()
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && args[0] == "serve" {
		return serve(ctx, args[1:])
	}
	b, err := parse(args)
	if err != nil {
		return err
	}
	defer b.release()
	b.report = report{Date: time.Now().UTC(), Machine: machine(), Rounds: b.rounds, Seconds: b.duration.Seconds()}
	if b.experiments != "" {
		return b.fastPaths(ctx)
	}
	var failed error
	dataSet := ""
	for _, r := range rows {
		if ctx.Err() != nil || len(b.rows) > 0 && !slices.Contains(b.rows, r.name) {
			continue
		}
		if r.dataSet != dataSet {
			b.release()
		}
		dataSet = r.dataSet
		if err := b.runRow(ctx, r); err != nil {
			b.report.remark("not measured: %v", err)
			if !errors.Is(err, errSkipped) {
				failed, dataSet = errors.Join(failed, fmt.Errorf("row %s failed", r.name)), ""
			}
		}
	}
	return errors.Join(failed, b.report.write(b.json))
}

// errSkipped marks a row that this machine cannot run.
var errSkipped = errors.New("skipped")

func (b *bench) runRow(ctx context.Context, r row) (err error) {
	b.report.row = r.name
	note("row %s", r.name)
	if b.work == "" {
		if b.work, err = os.MkdirTemp(b.dir, "peers"); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	return r.measure(b, ctx)
}

// cleanup has release call f, after the functions that are added later.
func (b *bench) cleanup(f func()) { b.cleanups = append(b.cleanups, f) }

// release stops all servers and removes their data.
func (b *bench) release() {
	for _, f := range slices.Backward(b.cleanups) {
		f()
	}
	if err := os.RemoveAll(b.work); err != nil {
		note("%v", err)
	}
	b.work = ""
	b.cleanups = nil
	b.clusters = map[string]*cluster{}
}

func parse(args []string) (b *bench, err error) {
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	b = &bench{}
	fs := flag.NewFlagSet("peers", flag.ExitOnError)
	list := fs.String("rows", "", "some of "+strings.Join(names, ",")+"; all if empty")
	fs.StringVar(&b.binary, "ringcore", "bin/ringcore", "the binary")
	fs.StringVar(&b.dir, "dir", "", "a folder on the disk to measure; the temporary folder if empty")
	fs.DurationVar(&b.duration, "duration", time.Second, "of a trial; some rows use multiples")
	fs.DurationVar(&b.timeout, "timeout", 10*time.Minute, "of a row")
	fs.IntVar(&b.rounds, "rounds", 5, "trials of each side")
	fs.IntVar(&b.keys, "keys", 100_000, "records in the small data set")
	fs.IntVar(&b.records, "records", 10_000_000, "records in the rows memory, growth, disk, reboot and resize")
	fs.IntVar(&b.joinMB, "join-mb", 2000, "megabytes of values on each node in the rows join and replace")
	fs.IntVar(&b.joinValue, "join-value", 850, "bytes of each of those values")
	fs.IntVar(&b.joinLoad, "join-load", 20, "load in those rows, in percent of the cluster's throughput")
	fs.StringVar(&b.cgroup, "cgroup", "", "the folder of the cgroup below which the row disk limits memory; its own if empty")
	fs.StringVar(&b.json, "json", "", "a file for the results as JSON")
	fs.StringVar(&b.experiments, "fastpaths", "", "instead of the rows, measure fast paths: all, or experiments like 'cork=get-64,put-64 linger,cork=get-256'")
	fs.StringVar(&b.reference, "reference", "", "the binary of the side that has a fast path off, if it is another one")
	_ = fs.Parse(args) // exits on errors
	b.rows = strings.Fields(strings.ReplaceAll(*list, ",", " "))
	for _, name := range b.rows {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("unknown row %q: pass some of %s", name, strings.Join(names, ","))
		}
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: see --help", fs.Arg(0))
	}
	if min(b.rounds, b.keys, b.records, b.joinMB, b.joinValue, b.joinLoad) < 1 || b.duration <= 0 {
		return nil, errors.New("sizes, rounds, load and duration must be positive")
	}
	b.binary, err = filepath.Abs(b.binary)
	return b, err
}
