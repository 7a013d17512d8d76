package leading

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// These tests run internal/testkit/inmemory as real processes, in a network namespace that has only loopback.

const (
	memoryJob  = "owned-memory"
	realSeries = 512 // several for each of 64 partitions
)

var (
	realSample  = typed.Command[none, bool]{Service: "samples", Name: "sample"}
	realNote    = typed.Command[none, none]{Service: "samples", Name: "note"}
	realFlush   = typed.Command[none, none]{Service: "samples", Name: "flush"}
	realCounted = typed.Query[none, int]{Service: "samples", Name: "counted"}
	realTake    = typed.Command[none, bool]{Service: "limiter", Name: "take"}
)

// site is a cluster of processes.
type site struct {
	t       *testing.T
	flags   []string
	members []*member
	started int
	logs    []*launch.Log
	on      typed.Caller
}

type member struct {
	name, dir, host string
	log             launch.Log
	*launch.Process
}

func newSite(t *testing.T, program string, flags ...string) *site {
	testenv.Soak(t, memoryJob)
	s := &site{t: t, flags: append(flags, "--partitions", "64")}
	t.Cleanup(func() {
		for _, m := range s.members {
			if t.Failed() {
				t.Logf("the log of %s ends:\n%s", m.name, m.log.Tail(8<<10))
			}
		}
	})
	for range 3 {
		s.add(program)
	}
	s.awaitHealthy()
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{s.members[0].host + ":7400"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	s.on = typed.Client(c)
	return s
}

func (s *site) add(program string) {
	s.started++
	m := &member{name: fmt.Sprint("n", s.started), host: fmt.Sprintf("127.0.%d.%d", 1+s.started/200, 1+s.started%200)}
	m.dir = filepath.Join(testenv.TempDir(s.t), m.name)
	var join []string
	if len(s.members) > 0 {
		join = []string{"--join", s.members[len(s.members)-1].host + ":7400"}
	}
	s.members = append(s.members, m)
	s.logs = append(s.logs, &m.log)
	s.start(m, program, join...)
	s.must(m.AwaitReadyWithin(time.Minute))
}

func (s *site) start(m *member, program string, flags ...string) {
	args := slices.Concat([]string{"start", "--name", m.name, "--data-dir", m.dir, "--addr", m.host + ":7400"}, s.flags, flags)
	p, err := launch.Start(exec.Command(testenv.Program(s.t, program, "make soak NAME="+memoryJob), args...), launch.Options{Log: &m.log})
	s.must(err)
	m.Process = p
	s.t.Cleanup(p.Kill)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// awaitHealthy waits until each member says that the next may be stopped, and that no partition moves.
func (s *site) awaitHealthy() {
	s.t.Helper()
	for _, m := range s.members {
		s.must(m.AwaitReadyWithin(time.Minute))
		testcluster.Within(s.t, time.Minute, m.name+" is healthy", func() error {
			resp, err := http.Get("http://" + m.Field("http") + "/v1/cluster/status")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			var status admin.StatusView
			err = json.NewDecoder(resp.Body).Decode(&status)
			if err == nil && (!status.Healthy || status.Transfers.Change != nil) {
				err = fmt.Errorf("the status is %+v", status)
			}
			return err
		})
	}
}

// tally is what the callers of samples were told.
type tally struct {
	acked, failed [realSeries]int
	buffered      atomic.Int64
}

// feed sends samples until stop is called, and now and then a command that writes.
func (s *site) feed(sent *tally) (stop func()) {
	const callers = 8
	ctx, cancel := context.WithCancel(s.t.Context())
	var feeders sync.WaitGroup
	for first := range callers {
		feeders.Go(func() {
			pace := time.NewTicker(4 * time.Millisecond)
			defer pace.Stop()
			for i := first; ctx.Err() == nil; i = (i + callers) % realSeries {
				s.send(sent, i)
				if first == 0 {
					_, _ = realNote.Do(s.t.Context(), s.on, fmt.Sprint("note", i), none{}) // only the samples are counted
				}
				<-pace.C
			}
		})
	}
	return func() {
		cancel()
		feeders.Wait()
	}
}

func (s *site) send(sent *tally, i int) (buffered bool) {
	buffered, err := realSample.Do(s.t.Context(), s.on, fmt.Sprint(i), none{})
	if err != nil {
		sent.failed[i]++
		return false
	}
	sent.acked[i]++
	if buffered {
		sent.buffered.Add(1)
	}
	return buffered
}

// fill returns when each series has a sample that is only in memory.
func (s *site) fill(sent *tally) {
	for i := range realSeries {
		testcluster.Within(s.t, time.Minute, "a buffered sample", func() error { return testcluster.Mentions(s.send(sent, i), "true") })
	}
}

// wantAll checks that each acknowledged sample counts once, and that no node has reported a loss.
func (s *site) wantAll(sent *tally) {
	var acked, failed, lost, doubled int
	for i := range realSeries {
		_, err := realFlush.Do(s.t.Context(), s.on, fmt.Sprint(i), none{})
		s.must(err)
		got, err := realCounted.Do(s.t.Context(), s.on, fmt.Sprint(i), none{})
		s.must(err)
		acked += sent.acked[i]
		failed += sent.failed[i]
		lost += max(sent.acked[i]-got, 0)
		doubled += max(got-sent.acked[i]-sent.failed[i], 0)
	}
	s.t.Logf("%d samples were acknowledged, %d of them from memory; %d calls have failed", acked, sent.buffered.Load(), failed)
	if sent.buffered.Load() < int64(acked)/4 {
		s.t.Error("too few samples were in memory for that to show anything")
	}
	if lost > 0 || doubled > 0 {
		s.t.Errorf("%d samples are lost, and %d count twice", lost, doubled)
	}
	for _, log := range s.logs {
		for line := range strings.Lines(log.String()) {
			if strings.Contains(line, "only in memory is lost") {
				s.t.Error(line)
			}
		}
	}
}

func TestSoakReplacementsWithoutDisks(t *testing.T) {
	s := newSite(t, "inmemory", "--storage", "memory", "--leave-on-stop")
	var sent tally
	stop := s.feed(&sent)
	for range testenv.Count(t, 200) {
		old := s.members[0]
		s.members = s.members[1:]
		s.must(old.Stop(syscall.SIGTERM))
		s.add("inmemory")
		s.awaitHealthy()
	}
	stop()
	s.wantAll(&sent)
}

func TestSoakStopsHostByHost(t *testing.T) {
	s := newSite(t, "inmemory")
	var sent tally
	for range testenv.Rounds(t, 10) {
		s.fill(&sent)
		for _, m := range s.members {
			s.must(m.Stop(syscall.SIGTERM))
		}
		for _, m := range s.members {
			s.start(m, "inmemory")
		}
		s.awaitHealthy()
	}
	s.wantAll(&sent)
}

func TestSoakUpgradeAndRollbackSave(t *testing.T) {
	s := newSite(t, "released-inmemory")
	var sent tally
	stop := s.feed(&sent)
	for _, program := range []string{"inmemory", "released-inmemory", "inmemory"} {
		for _, m := range s.members {
			before := sent.buffered.Load()
			testcluster.Within(t, time.Minute, "samples in memory", func() error {
				return testcluster.Mentions(sent.buffered.Load() > before+2*realSeries, "true")
			})
			s.must(m.Stop(syscall.SIGTERM))
			s.start(m, program)
			s.awaitHealthy()
		}
	}
	stop()
	s.wantAll(&sent)
}

func TestSoakRateLimiterOnABusyMachine(t *testing.T) {
	const users, timeouts = 1000, 1000
	s := newSite(t, "inmemory")
	allowed := func() (count int) {
		for user := range users {
			ok, err := realTake.Do(t.Context(), s.on, fmt.Sprint(user), none{})
			s.must(err)
			if ok {
				count++
			}
		}
		return count
	}
	allowed()

	busy, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var calls, late atomic.Int64
	var load sync.WaitGroup
	for range 2 * runtime.NumCPU() {
		load.Go(func() { _ = exec.CommandContext(busy, "sh", "-c", "while :; do :; done").Run() })
	}
	for caller := range 64 {
		load.Go(func() {
			defer cancel()
			for busy.Err() == nil && late.Load() < timeouts {
				ctx, cancel := context.WithTimeout(busy, 20*time.Millisecond)
				if _, err := realTake.Do(ctx, s.on, fmt.Sprint("hasty", caller), none{}); err != nil {
					late.Add(1)
				}
				calls.Add(1)
				cancel()
			}
		})
	}
	load.Wait()
	t.Logf("%d of %d calls have missed their deadline", late.Load(), calls.Load())
	if late.Load() < timeouts {
		t.Error("the machine was not busy enough")
	}
	if forgotten := allowed(); forgotten > 0 {
		t.Errorf("%d of %d exhausted limits were forgotten", forgotten, users)
	}
}
