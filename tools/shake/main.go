// Command shake runs tests many times to find those that fail now and then; make shake runs it.
//
// Each round runs each package once, in a process of its own, with another seed, number of processors and order of
// tests. More processes run at a time than the machine has cores, so it is always busy. A failure is printed when it
// happens, and each one's rate at the end.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

type settings struct {
	rounds int
	seed   uint64
	cpus   []string
	jobs   int
	run    string
	short  bool
	logs   string
}

// testPackage is a package with tests.
type testPackage struct {
	dir    string // relative to the module's root
	binary string
}

// A trial is one run of one package.
type trial struct {
	testPackage
	seed uint64
	cpu  string
}

// seedStep keeps rounds apart, since some tests also use the seeds that follow theirs.
const seedStep = 10

func main() {
	var s settings
	flag.IntVar(&s.rounds, "rounds", 40, "how often each test runs")
	flag.Uint64Var(&s.seed, "seed", uint64(rand.Uint32())+1, "the seed of the first round")
	cpus := flag.String("cpu", "1,2,1,4", "the numbers of processors, which the rounds take in turn")
	flag.IntVar(&s.jobs, "jobs", 2*runtime.NumCPU(), "processes at a time")
	flag.StringVar(&s.run, "run", "", "only the tests that match, as in go test")
	flag.BoolVar(&s.short, "short", false, "only the short suite, as in go test")
	flag.StringVar(&s.logs, "logs", filepath.Join("dist", "shake"), "the directory for the output of failures")
	flag.Parse()
	s.cpus = strings.Split(*cpus, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := s.shake(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "shake:", err)
		os.Exit(1)
	}
}

func (s settings) shake(ctx context.Context, patterns []string) error {
	if s.rounds < 1 || s.jobs < 1 || s.seed < 1 {
		return errors.New("rounds, jobs and seed must be at least 1")
	}
	work, err := os.MkdirTemp("", "ringcore-shake-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work) //nolint:errcheck // it only has the binaries
	if err := os.MkdirAll(s.logs, 0o755); err != nil {
		return err
	}
	packages, err := s.build(ctx, work, patterns)
	if err != nil {
		return err
	}
	fmt.Printf("%d packages, %d rounds from seed %d\n", len(packages), s.rounds, s.seed)

	var results tally
	var running errgroup.Group
	running.SetLimit(s.jobs)
	for round := 0; round < s.rounds && ctx.Err() == nil; round++ {
		for _, p := range packages {
			t := trial{testPackage: p, seed: s.seed + seedStep*uint64(round), cpu: s.cpus[round%len(s.cpus)]}
			running.Go(func() error { return s.try(ctx, t, &results) })
		}
	}
	return errors.Join(running.Wait(), results.report(os.Stdout), ctx.Err())
}

// build compiles the tests of each package that has some.
func (s settings) build(ctx context.Context, work string, patterns []string) ([]testPackage, error) {
	list := exec.CommandContext(ctx, "go", "list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}")
	list.Args = append(list.Args, patterns...)
	list.Stderr = os.Stderr
	dirs, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	var packages []testPackage
	var building errgroup.Group
	building.SetLimit(runtime.NumCPU())
	for dir := range strings.Lines(string(dirs)) {
		dir = "." + strings.TrimPrefix(strings.TrimSpace(dir), root)
		p := testPackage{dir: dir, binary: filepath.Join(work, fmt.Sprint(len(packages), ".test"))}
		packages = append(packages, p)
		building.Go(func() error {
			build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s", "-o", p.binary, p.dir)
			if out, err := build.CombinedOutput(); err != nil {
				return fmt.Errorf("build %s: %w\n%s", p.dir, err, out)
			}
			return nil
		})
	}
	return packages, building.Wait()
}

// try runs t, and adds the outcome to results. The error is about the shake itself.
func (s settings) try(ctx context.Context, t trial, results *tally) error {
	seed := strconv.FormatUint(t.seed, 10)
	cmd := exec.CommandContext(ctx, t.binary, "-test.v", "-test.timeout=10m", "-test.cpu="+t.cpu, "-test.shuffle="+seed, "-test.run="+s.run)
	cmd.Args = append(cmd.Args, "-test.short="+strconv.FormatBool(s.short))
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(), "RINGCORE_SIM_SEED="+seed, "RAPID_SEED="+seed, "RAPID_NOFAILFILE=true")
	output, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return nil
	}
	if cmd.ProcessState == nil {
		return fmt.Errorf("start the tests of %s: %w", t.dir, err)
	}
	failed := results.add(t.dir, string(output), err == nil)
	if len(failed) == 0 {
		return nil
	}
	log := filepath.Join(s.logs, strings.ReplaceAll(filepath.Join("ringcore", t.dir), "/", "-")+"-"+seed+".log")
	fmt.Printf("FAIL %s %s with SEED=%s CPU=%s: %s\n", t.dir, strings.Join(failed, " "), seed, t.cpu, log)
	return os.WriteFile(log, output, 0o644)
}
