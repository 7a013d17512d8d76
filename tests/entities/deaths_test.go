package entities

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// These tests run this binary as nodes, each under a supervisor that starts it again at once.

const childEnv = "RINGCORE_TEST_CHILD"

var (
	plant  = typed.Command[string, none]{Service: service, Name: "plant"}
	behave = typed.Command[string, none]{Service: service, Name: "behave", Internal: true}
	errand = typed.Task[string, string]{Service: service, Name: "errand"}
)

func recurse(depth int) int { return recurse(depth+1) + 1 } //nolint:staticcheck // that is its job

// behaviour is what a deferred call does.
func behaviour(how string) {
	switch how {
	case "overflow":
		fmt.Println(recurse(0))
	case "exit":
		os.Exit(1)
	case "panic beside":
		go panic("as told")
		select {}
	case "busy":
		time.Sleep(rand.N(3 * time.Millisecond))
	case "long":
		time.Sleep(rand.N(3 * time.Second))
	}
}

func mortal(ringcore.Partition) ringcore.Vnode {
	return typed.Methods{
		plant.By(func(tx *ringcore.Tx, order string) (none, error) {
			kind, how, _ := strings.Cut(order, ": ")
			switch kind {
			case "timer":
				return none{}, behave.At(tx, "t", tx.Now().Add(100*time.Millisecond), how)
			case "message":
				return none{}, behave.Send(tx, "target of "+string(tx.Key()), how)
			}
			return none{}, errand.Start(tx, how)
		}),
		behave.By(func(_ *ringcore.Tx, how string) (none, error) { behaviour(how); return none{}, nil }),
		errand.By(func(_ context.Context, _ typed.Run, how string) (string, error) { behaviour(how); return "", nil }),
	}
}

// TestMortalNode is the node, in a child process. It runs until its standard input ends.
func TestMortalNode(t *testing.T) {
	settings := strings.Split(os.Getenv(childEnv), "|")
	if len(settings) != 3 {
		t.Skip("only other tests run it")
	}
	debug.SetMaxStack(16 << 20)
	cfg := ringcore.Config{
		Dir: settings[0], Name: filepath.Base(settings[0]), Addr: settings[1], Join: strings.Fields(settings[2]),
		RESPAddr: "off", Partitions: 8, OneMachine: true, Services: []ringcore.Service{{Name: service, New: mortal}},
	}
	n, err := ringcore.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = os.Stdin.Read(make([]byte, 1))
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}

// supervised is three such nodes.
type supervised struct {
	caller    typed.Caller
	processes [3]atomic.Pointer[os.Process]
	deaths    atomic.Int32
}

func supervise(t *testing.T) *supervised {
	if runtime.GOOS != "linux" {
		t.Skip("it needs a loopback address of its own")
	}
	s, dir := new(supervised), t.TempDir()
	ip := net.IPv4(127, byte(1+rand.N(250)), byte(rand.N(250)), byte(1+rand.N(250)))
	var addrs []string
	var supervisors sync.WaitGroup
	for i := range s.processes {
		name, seed := fmt.Sprint("n", i+1), ""
		addrs = append(addrs, fmt.Sprintf("%s:%d", ip, 7400+10*i))
		if i > 0 {
			seed = addrs[0]
		}
		settings := strings.Join([]string{filepath.Join(dir, name), addrs[i], seed}, "|")
		supervisors.Go(func() { s.keepRunning(t, i, settings, filepath.Join(dir, name+".log")) })
	}
	t.Cleanup(supervisors.Wait)
	var cl *client.Client
	testcluster.Eventually(t, "the cluster", func() (err error) {
		cl, err = client.Open(t.Context(), client.Config{Addrs: addrs, Logger: slog.New(slog.DiscardHandler)})
		return err
	})
	t.Cleanup(func() { _ = cl.Close() })
	s.caller = typed.Client(cl)
	testcluster.Eventually(t, "three replicas of each partition", func() error {
		_, err := s.calls(t, false, 3)
		return err
	})
	return s
}

func (s *supervised) keepRunning(t *testing.T, i int, settings, logFile string) {
	log, err := os.Create(logFile)
	if err != nil {
		t.Error(err)
		return
	}
	defer log.Close()
	for t.Context().Err() == nil {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestMortalNode$", "-test.timeout=0")
		cmd.Env = append(os.Environ(), childEnv+"="+settings)
		cmd.Stdout, cmd.Stderr = log, log
		_, _ = cmd.StdinPipe()
		if err := cmd.Start(); err != nil {
			return // the test has ended
		}
		s.processes[i].Store(cmd.Process)
		_ = cmd.Wait()
		s.deaths.Add(1)
	}
}

// calls lists the parked or the pending calls, from r replicas.
func (s *supervised) calls(t *testing.T, parked bool, r ringcore.Quorum) (all []host.DeferredCall, err error) {
	result, err := s.caller.Cover(t.Context(), service, host.ListDeferred(parked, nil), ringcore.CoverOptions{R: r}, func(it ringcore.CoverItem) error {
		call, err := host.ParseDeferred(it.Partition, &it.Item)
		all = append(all, call)
		return err
	})
	if err == nil && (!result.Complete || r != ringcore.One && result.Reduced) {
		err = errors.New("some replicas are missing")
	}
	return all, err
}

func TestCallThatEndsTheProcessIsParked(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for order, mostDeaths := range map[string]int32{
		"timer: overflow":    3,
		"task: panic beside": 3,
		"message: exit":      5, // it looks like kill -9
	} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			s := supervise(t)
			testcluster.Eventually(t, "the call", func() error {
				_, err := plant.Once("once").Do(t.Context(), s.caller, "k", order)
				return err
			})
			testcluster.Eventually(t, "it is parked", func() error {
				parked, err := s.calls(t, true, ringcore.One)
				if err != nil || len(parked) != 1 {
					return fmt.Errorf("%d calls are, after %d deaths (%v)", len(parked), s.deaths.Load(), err)
				}
				return testcluster.Mentions(parked[0].Error, "deaths of a node's process")
			})
			deaths := s.deaths.Load()
			t.Logf("parked after %d deaths", deaths)
			if deaths < 2 || deaths > mostDeaths {
				t.Errorf("it was parked after %d deaths, want 2 to %d", deaths, mostDeaths)
			}
		})
	}
}

// TestKillsParkNothing is make soak NAME=kills.
func TestKillsParkNothing(t *testing.T) {
	testenv.Soak(t, "kills")
	s, random := supervise(t), testenv.Rand(t)
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var planted atomic.Int64
	for _, order := range []string{"timer: busy", "message: busy", "task: long"} {
		load.Go(func() {
			for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
				if _, err := plant.Do(ctx, s.caller, testcluster.Key(rand.N(1000)), order); err == nil {
					planted.Add(1)
				}
			}
		})
	}
	kills := testenv.Count(t, 200)
	for range kills {
		<-time.After(testcluster.Between(random, 100*time.Millisecond, 2500*time.Millisecond))
		_ = s.processes[random.IntN(3)].Load().Kill() // it may be between two runs
	}
	stop()
	load.Wait()
	testcluster.Within(t, 10*time.Minute, "all calls have run", func() error {
		pending, err := s.calls(t, false, ringcore.One)
		if err == nil && len(pending) > 0 {
			err = fmt.Errorf("%d are pending", len(pending))
		}
		return err
	})
	parked, err := s.calls(t, true, ringcore.One)
	if err != nil || len(parked) > 0 {
		t.Errorf("parked: %+v (%v)", parked, err)
	}
	t.Logf("%d kills, %d deaths, %d calls", kills, s.deaths.Load(), planted.Load())
}
