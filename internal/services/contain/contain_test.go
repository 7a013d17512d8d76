package contain

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func newPool(t *testing.T) *Pool {
	p := New(Config{Logger: slog.New(slog.DiscardHandler), HandlerLimit: 20 * time.Second})
	t.Cleanup(func() { p.Close() })
	return p
}

func run(p *Pool, c Call, fn func(*Runner)) Result {
	if c.Ctx == nil {
		c.Ctx = context.Background()
	}
	return p.Run(&c, HandlerFunc(func(r *Runner) ([]byte, error) { fn(r); return []byte("reply"), nil }))
}

func TestWhatIsAbandoned(t *testing.T) {
	scan := func(r *Runner) {
		defer r.Leave(r.Enter())
		for range 60 {
			r.Visit()
			time.Sleep(time.Second)
			r.Enter()
		}
	}
	for name, c := range map[string]struct {
		kind Kind
		fn   func(*Runner)
		want Reason
	}{
		"a slow command":           {Command, func(*Runner) { time.Sleep(19 * time.Second) }, 0},
		"a slower one":             {Command, func(*Runner) { time.Sleep(21 * time.Second) }, Abandoned},
		"a task that is as slow":   {Task, func(*Runner) { time.Sleep(21 * time.Second) }, 0},
		"a wait for the disk":      {Command, func(r *Runner) { defer r.Leave(r.Enter()); time.Sleep(time.Minute) }, 0},
		"a hook's long scan":       {Hook, scan, 0},
		"a command's long scan":    {Command, scan, Abandoned},
		"Goexit":                   {Command, func(*Runner) { runtime.Goexit() }, Abandoned},
		"a thread that stays held": {Command, func(*Runner) { runtime.LockOSThread() }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				p := newPool(t)
				var got Reason
				if result := run(p, Call{Kind: c.kind}, c.fn); result.Failure != nil {
					got = result.Failure.Reason
				}
				if got != c.want {
					t.Errorf("reason %d, want %d", got, c.want)
				}
				if result := run(p, Call{Kind: Query}, func(*Runner) {}); string(result.Reply) != "reply" {
					t.Errorf("the next call: %+v", result)
				}
				time.Sleep(5 * time.Second)
				p.mu.Lock()
				defer p.mu.Unlock()
				if len(p.runners) > 0 || p.watched {
					t.Errorf("at rest there are %d runners, and a watchdog: %t", len(p.runners), p.watched)
				}
			})
		})
	}
}

// reports counts the calls of StillWorking.
type reports int

func (n *reports) StillWorking(Name, time.Duration) { *n++ }

func TestObserverHearsOnlyOfSlowCode(t *testing.T) {
	const slow = 10*tick + tick/2
	for name, c := range map[string]struct {
		fn   func(*Runner)
		want reports
	}{
		"a call that meets one tick": {func(*Runner) { time.Sleep(tick + tick/2) }, 0},
		"slow code":                  {func(*Runner) { time.Sleep(slow) }, 9},
		"a hang":                     {func(*Runner) { time.Sleep(hangTime + slow) }, reports(hangTime/tick) + 9},
		"a wait for the disk":        {func(r *Runner) { defer r.Leave(r.Enter()); time.Sleep(slow) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				var got reports
				run(newPool(t), Call{Kind: Command, Observer: &got}, c.fn)
				time.Sleep(time.Second)
				if got != c.want {
					t.Errorf("%d reports, want %d", got, c.want)
				}
			})
		})
	}
}

// Deaths are written as their ages in ticks, the latest first, with ! if a report has blamed the call.
func TestJudge(t *testing.T) {
	for _, c := range []struct {
		kind   Kind
		deaths string
		want   verdict
	}{
		{Timer, "0", innocent},
		{Timer, "9!", suspected},
		{Timer, "9! 30!", convicted},
		{Timer, "0 1", suspected},
		{Timer, "0 1 0", convicted},
		{Timer, "20 21 20", suspected},
		{Task, "0 0 0 0 0", suspected},
		{Task, "20 21 20 22 19 20", convicted},
		{Task, "20 3 20 22 19 20 21 20", innocent},
		{Command, "0!", innocent},
		{Command, "0! 0!", convicted},
	} {
		var all []death
		for word := range strings.FieldsSeq(c.deaths) {
			d := death{Kind: c.kind, Reported: strings.HasSuffix(word, "!")}
			fmt.Sscan(strings.TrimSuffix(word, "!"), &d.Age)
			d.Age *= tick
			shared, _ := parseDeath(d.shared())
			all = append(all, shared)
		}
		if got := judge(all); got != c.want {
			t.Errorf("a %s with the deaths %q: verdict %d, want %d", c.kind, c.deaths, got, c.want)
		}
	}
}

func TestCulprits(t *testing.T) {
	for report, want := range map[string][]uint64{
		"": nil,
		"SIGQUIT: quit\n\ngoroutine 7 gp=0x1 m=0 [running]:\n":                                                nil,
		"\nruntime stack:\nruntime.throw()\n\ngoroutine 37 gp=0x1 m=3 [running]:\nf()\n\ngoroutine 1 [IO]:\n": {37},
		"panic: x\n\ngoroutine 9 [running]:\nf()\ncreated by g in goroutine 4\n\tfile.go:1\n":                 {9, 4},
		"SIGSEGV: x\n\ngoroutine 0 gp=0x1 m=0 [idle]:\n\ngoroutine 5 gp=0x1 [syscall]:\n":                     {5},
	} {
		if got := culprits([]byte(report)); !slices.Equal(got, want) {
			t.Errorf("%q blames %v, want %v", report, got, want)
		}
	}
}

// A copy of the folder, made while a handler runs, is what a death would leave.
func TestDeathsAreRemembered(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the notes reach no file here")
	}
	dir := t.TempDir()
	timer := Call{Kind: Timer, Service: "svc", Key: []byte(strings.Repeat("k", 200)), Body: make([]byte, 1000), ID: 7}
	start := func() *Pool {
		p := newPool(t)
		if err := p.Remember(dir, false); err != nil {
			t.Fatal(err)
		}
		return p
	}
	for range quickDeaths {
		p, next := start(), filepath.Join(t.TempDir(), "handlers")
		p.deaths.suspects.Store(nil) // its wait is over
		run(p, Call{Kind: Timer, Service: "svc", ID: 6}, func(*Runner) {})
		run(p, timer, func(r *Runner) {
			r.mu.Lock() // no tick ages it
			defer r.mu.Unlock()
			r.note.setAge(0)
			if err := os.CopyFS(next, os.DirFS(dir)); err != nil {
				t.Error(err)
			}
		})
		dir = next
	}
	p, other := start(), newPool(t)
	other.deaths.program = p.deaths.program
	other.Learn(p.Deaths())
	for _, p := range []*Pool{p, other} {
		if result := run(p, timer, func(*Runner) {}); result.Failure == nil || result.Failure.Reason != Refused {
			t.Errorf("after its deaths: %+v", result)
		}
	}
	if got := p.Troubles(); len(got) != 1 || got[0].State != Crashed || got[0].Service != "svc" {
		t.Errorf("the troubles: %+v", got)
	}
	other.deaths.program++
	if result := run(other, timer, func(*Runner) {}); result.Failure != nil {
		t.Errorf("in another release: %v", result.Err)
	}
}

func BenchmarkRun(b *testing.B) {
	p := New(Config{})
	defer p.Close()
	if err := p.Remember(b.TempDir(), false); err != nil {
		b.Fatal(err)
	}
	c := Call{Ctx: b.Context(), Kind: Command, Service: "counter", Key: []byte("key"), Body: []byte("\x03add1")}
	h := HandlerFunc(func(r *Runner) ([]byte, error) { r.Leave(r.Enter()); r.Leave(r.Enter()); return nil, nil })
	for b.Loop() {
		p.Run(&c, h)
	}
}
