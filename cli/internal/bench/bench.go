package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// benchFlags are the flags of bench.
type benchFlags struct {
	addrs        []string
	ask          bool // the endpoint for the addresses
	bucket       string
	callers      []int
	rates        []float64
	ramp         int
	pids         []int
	r, w         string
	dist, sizes  string
	zipf         float64
	json, noFill bool
	check        bool
	histogram    bool
	load         load.Load // for each run with other Callers and Rate
}

func (a *app) benchCommand() *cobra.Command {
	f := &benchFlags{}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Put load on a cluster and measure it",
		Long: `Put load on a cluster through the Go client, and measure it.

By default each caller waits for a reply before its next request. With --rate, operations are due at
fixed intervals, latency includes the wait for a free caller, and unsent operations are reported.
Before reads, every key is written once, unless --no-fill is given.

With --check, writes have unique values on fresh keys, a mix includes deletes, and every answer is
recorded. At the end all keys are read with a majority and listed. The report shows lost writes;
stale, resurrected and phantom values; false "not found"; and keys that a listing repeats or omits.
The exit code is 1 if there are any, or if a key cannot be read within --timeout. An interrupt ends
the load, and the check still runs.`,
		Example: "  ringcore bench --op mix --reads 95 --keys-dist zipf --callers 64\n  ringcore bench --op put --callers 256 --rate 50000 --ramp 5 --histogram\n  ringcore bench --op get --read-quorum one --pids $(pgrep -d, ringcore)\n" +
			"  ringcore bench --check --callers 64 --duration 30s\n" +
			"  ringcore bench --json >after.json && ringcore bench compare before.json after.json",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			given := cmd.Flags().Changed
			if f.check {
				f.checked(given)
			}
			f.ask = given("endpoint") && !given("addr")
			return a.bench(cmd.Context(), f)
		},
	}
	cmd.AddCommand(a.benchCompare())
	fl := cmd.Flags()
	fl.StringSliceVar(&f.addrs, "addr", []string{"127.0.0.1:7400"}, "--addr of any members; discovered from --endpoint if only that is set")
	fl.StringVarP(&f.bucket, "bucket", "b", "bench", "bucket")
	fl.StringVar(&f.load.Op, "op", "put", "put, get or mix")
	fl.IntVar(&f.load.Reads, "reads", 50, "percent of a mix that are reads")
	fl.IntSliceVar(&f.callers, "callers", []int{1, 16, 64, 256}, "concurrent callers; one run per value")
	fl.DurationVar(&f.load.Duration, "duration", 5*time.Second, "length of each run")
	fl.Float64SliceVar(&f.rates, "rate", nil, "open loop at this total of operations per second; one run per value")
	fl.IntVar(&f.ramp, "ramp", 1, "approach each --callers or --rate value in this many runs")
	fl.IntVar(&f.load.Keys, "keys", 100_000, "how many keys")
	fl.StringVar(&f.dist, "keys-dist", "uniform", "key distribution: uniform or zipf")
	fl.Float64Var(&f.zipf, "zipf", 0.99, "exponent of the zipf distribution, above 0; higher is more skewed")
	fl.StringVar(&f.sizes, "value-size", "100", "value size in bytes: a number, a range (100-1000) or a list (100,16KiB,1MiB)")
	fl.StringVar(&f.r, "read-quorum", "", "replicas that answer a read: a number, one, quorum or all")
	fl.StringVar(&f.w, "write-quorum", "", "replicas that store a write: a number, one, quorum or all")
	fl.IntSliceVar(&f.pids, "pids", nil, "process ids of the nodes, to report their CPU time")
	fl.BoolVar(&f.noFill, "no-fill", false, "do not write the keys before reading")
	fl.BoolVar(&f.check, "check", false, "record every answer and find wrong ones; by default a mix on 1,000 keys")
	fl.BoolVar(&f.histogram, "histogram", false, "print the latency histogram")
	fl.BoolVar(&f.json, "json", false, "as -o json")
	return cmd
}

// checked sets the defaults of --check, in which many callers meet at the same keys. A
// mix need not find something: "not found" is checked too.
func (f *benchFlags) checked(given func(flag string) bool) {
	if !given("op") {
		f.load.Op = "mix"
	}
	if !given("keys") {
		f.load.Keys = 1000
	}
	f.noFill = f.noFill || f.load.Op == "mix"
}

// valid refuses what cannot run, and reads what is written as people write it.
func (f *benchFlags) valid() error {
	l := &f.load
	var err error
	if l.Sizes, err = load.ParseSizes(f.sizes); err != nil {
		return base.Usagef("pass for example --value-size 100-1000", "--value-size: %v", err)
	}
	switch {
	case !slices.Contains([]string{"put", "get", "mix"}, l.Op):
		return base.Usagef("pass --op put, get or mix", "unknown operation %q", l.Op)
	case len(f.callers) == 0 || slices.Min(f.callers) < 1:
		return base.Usagef("pass for example --callers 1,64", "there must be at least one caller")
	case l.Keys < 1 || l.Duration <= 0 || len(f.rates) > 0 && slices.Min(f.rates) < 0:
		return base.Usagef("", "--keys, --duration and --rate must be positive")
	case l.Reads < 0 || l.Reads > 100:
		return base.Usagef("pass for example --reads 95", "--reads is a share in percent, not %d", l.Reads)
	case f.dist != "uniform" && f.dist != "zipf":
		return base.Usagef("pass --keys-dist uniform or zipf", "unknown distribution %q of keys", f.dist)
	case !(f.zipf > 0 && f.zipf <= 10):
		return base.Usagef("pass for example --zipf 0.99", "the exponent of a Zipf distribution is above 0 and at most 10, not %v", f.zipf)
	case f.ramp < 1:
		return base.Usagef("pass for example --ramp 5", "--ramp is a number of steps, not %d", f.ramp)
	case f.check && l.Sizes.Min() < witnessHeader:
		return base.Usagef("", "with --check a value has at least %d bytes", witnessHeader)
	}
	if f.dist == "zipf" {
		l.Zipf = f.zipf
	}
	return nil
}

// loads are the runs to make: for each number of callers and each rate, in the steps
// of the ramp.
func (f *benchFlags) loads() []load.Load {
	rates := f.rates
	if len(rates) == 0 {
		rates = []float64{0}
	}
	var all []load.Load
	for _, callers := range f.callers {
		for _, rate := range rates {
			last := 0
			for step := 1; step <= f.ramp; step++ {
				l := f.load
				l.Callers = callers
				l.Rate = rate * float64(step) / float64(f.ramp)
				if rate == 0 {
					l.Callers = (callers*step + f.ramp - 1) / f.ramp
					if l.Callers == last {
						continue // fewer callers than steps
					}
					last = l.Callers
				}
				all = append(all, l)
			}
		}
	}
	return all
}

func (a *app) bench(ctx context.Context, f *benchFlags) error {
	if err := f.valid(); err != nil {
		return err
	}
	r, readErr := quorum(f.r)
	w, writeErr := quorum(f.w)
	if err := cmp.Or(readErr, writeErr); err != nil {
		return err
	}
	c, err := a.benchClient(ctx, f)
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // it has nothing left to lose
	if f.check {
		return a.benchChecked(ctx, c, f, r, w)
	}
	f.load.Target = load.Target{
		Put: func(ctx context.Context, _ int, key, value []byte) error {
			return c.Put(ctx, f.bucket, key, value, client.WriteOptions{W: w})
		},
		Get: func(ctx context.Context, _ int, key []byte) error {
			_, err := c.Get(ctx, f.bucket, key, client.ReadOptions{R: r})
			return err
		},
	}
	runs, err := a.benchRuns(ctx, f)
	switch {
	case len(runs) == 0:
		return err
	case f.json || a.JSON():
		return cmp.Or(a.PrintJSON(Result{Workload: f.workload(), Runs: runs}), err)
	}
	return cmp.Or(a.printRuns(runs), err)
}

// benchRuns makes all runs; with an error, those before it, and what there is of an interrupted one.
func (a *app) benchRuns(ctx context.Context, f *benchFlags) ([]Run, error) {
	if !(f.load.Op == "put" || f.noFill) {
		a.Note("writing %d keys", f.load.Keys)
		if err := f.load.Fill(ctx); err != nil {
			return []Run{}, fmt.Errorf("write the keys: %w", err)
		}
	}
	runs := []Run{}
	for _, l := range f.loads() {
		what := l.Op
		if l.Rate > 0 {
			what = fmt.Sprintf("%.0f %ss/s", l.Rate, l.Op)
		}
		a.Note("%s with %d callers for %s", what, l.Callers, l.Duration)
		end := func() {}
		if !f.json && !a.JSON() {
			end = a.watch(&l)
		}
		run, err := Measure(ctx, &l, f.pids)
		end()
		if run != nil {
			if !f.histogram {
				run.Histogram = nil
			}
			runs = append(runs, *run)
		}
		if err != nil {
			return runs, err
		}
	}
	return runs, nil
}

// benchTimeout is how long a request of a load may take.
const benchTimeout = 5 * time.Second

// benchClient opens the client that the load goes through.
func (a *app) benchClient(ctx context.Context, f *benchFlags) (*client.Client, error) {
	opening, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	addrs := f.addrs
	if f.ask {
		var err error
		if addrs, err = a.memberAddrs(opening); err != nil {
			return nil, err
		}
	}
	secure, err := a.ClientTLS()
	if err != nil {
		return nil, err
	}
	token, err := a.UserToken()
	if err != nil {
		return nil, err
	}
	cfg := client.Config{Addrs: addrs, Timeout: benchTimeout, TLS: secure, Token: token}
	if a.Env.Network != nil { // without a Dial the client also checks the syntax of the addresses
		cfg.Dial = a.Env.Network.Dial
	}
	c, err := client.Open(opening, cfg)
	if errors.Is(err, client.ErrUnauthenticated) {
		return nil, &base.Failure{Code: base.ExitRefused, Err: err, Hint: base.CredentialsHint}
	}
	if err != nil {
		return nil, &base.Failure{Code: base.ExitUnreachable, Err: err, Hint: "pass the --addr of a member"}
	}
	return c, nil
}

// memberAddrs are the addresses for clients of the members that are up.
func (a *app) memberAddrs(ctx context.Context) ([]string, error) {
	var members []admin.MemberView
	if err := a.Get(ctx, "/v1/members", nil, &members); err != nil {
		return nil, err
	}
	var addrs []string
	for _, m := range members {
		if m.Up && m.Addr != "" {
			addrs = append(addrs, m.Addr)
		}
	}
	return addrs, nil
}

// quorum reads a quorum as people write it.
func quorum(s string) (wire.Quorum, error) {
	q, err := wire.ParseQuorum(s)
	if err != nil {
		return 0, base.Usagef("pass a number, one, quorum or all", "%q is no quorum", s)
	}
	return q, nil
}
