package workers

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// These stories are about workers that are silent for long.

func TestTryOutlastsACutWithinItsWorkerTimeout(t *testing.T) {
	task := declare(job{WorkerTimeout: 5 * time.Minute})
	deploy := func(listed typed.Method) func(s *shop) {
		return func(s *shop) {
			for _, n := range s.Nodes() {
				s.Restart(n, testcluster.Services(jobs(task, listed)))
			}
		}
	}
	for name, meanwhile := range map[string]func(s *shop){
		"nothing":                     func(*shop) {},
		"the leader dies":             func(s *shop) { s.Kill(s.LeaderOf(service, "", "k0")) },
		"a deploy drops the option":   deploy(declare(job{}).Remote()),
		"the capability is held back": func(s *shop) { s.hold(work.TimeoutCapability) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, task, func(s *shop) {
				release := make(chan none)
				w := s.worker(worker.Config{}, s.until(release))
				keys := s.start("k", 4)
				s.awaitRunning(4)
				s.worker(worker.Config{}, s.takes(0)) // it would get any try that is given up
				w.Isolate()
				meanwhile(s)
				time.Sleep(2 * time.Minute)
				s.Heal()
				close(release)
				s.wantDone(30*time.Second, keys)
				s.wantCalls(4)
			})
		})
	}
}

// hold restarts all nodes with a capability held back, or without holds.
func (s *shop) hold(capabilities ...string) {
	for _, n := range s.Nodes() {
		s.Restart(n, func(spec *testcluster.Spec) {
			spec.Hold = make(map[string]int)
			for _, name := range capabilities {
				spec.Hold[name] = 0
			}
		})
	}
	s.Settle()
}

func TestSilentWorkerStopsBeforeItsWorkerTimeoutEnds(t *testing.T) {
	story(t, 1, job{WorkerTimeout: 2 * time.Minute, Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		w := s.worker(worker.Config{}, s.until(nil))
		s.order("k", order{})
		s.awaitRunning(1)
		w.Isolate()
		for _, step := range []struct {
			sleep   time.Duration
			running int
		}{{105 * time.Second, 1}, {6 * time.Second, 0}} {
			time.Sleep(step.sleep)
			if _, running, _ := s.read(); running != step.running {
				s.t.Fatalf("%d functions run, want %d", running, step.running)
			}
		}
		s.want(time.Second, "k")
		s.want(10*time.Second, "k", "failed…has not reported for 2m0s")
	})
}

func TestCancelWaitsForTheWorkerTimeoutUnderANewLeader(t *testing.T) {
	story(t, 1, job{WorkerTimeout: 2 * time.Minute}, func(s *shop) {
		w := s.worker(worker.Config{}, s.until(nil))
		s.order("k", order{})
		s.awaitRunning(1)
		w.Isolate()
		s.cancel("k")
		s.Restart(s.Node(0))
		time.Sleep(100 * time.Second)
		s.want(time.Second, "k")
		s.want(30*time.Second, "k", "failed attempts=1 canceled=true")
	})
}

func TestLeaseEndsWithTheTimeout(t *testing.T) {
	story(t, 1, job{WorkerTimeout: time.Hour, Timeout: time.Minute}, func(s *shop) {
		handle := s.fetch("k")
		time.Sleep(30 * time.Second)
		var ruling work.Ruling
		s.Must(json.Unmarshal([]byte(s.post("jobs/report", fmt.Sprintf(`{"handle":%q}`, handle), 200)), &ruling))
		if lease := work.Duration(ruling.LeaseMS); lease < 30*time.Second || lease > 30*time.Second+work.Lease {
			s.t.Errorf("30 s before the Timeout, the lease is %v", lease)
		}
	})
}

func TestTimeLimitsDoNotCountTheWayToTheWorker(t *testing.T) {
	for name, task := range map[string]job{"Timeout": {Timeout: 10 * time.Second}, "Heartbeat": {Heartbeat: 9 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, task, func(s *shop) {
				handle := s.fetch("k")
				time.Sleep(12 * time.Second) // TCP repeats the answer so late after a cut of 8 s
				for range 4 {
					time.Sleep(work.ReportEvery)
					s.report(handle, "", 200, `"run"`)
				}
				time.Sleep(2 * work.ReportEvery)
				s.report(handle, "", 200, `"cancel"`)
			})
		})
	}
}

func TestLimitedTryKeepsItsPermitForItsWorkerTimeout(t *testing.T) {
	story(t, 3, job{WorkerTimeout: 2 * time.Minute, Limit: typed.Limit{AtOnce: 1}}, func(s *shop) {
		w := s.worker(worker.Config{}, s.until(nil))
		s.order("k", order{Args: "k"})
		s.awaitRunning(1)
		s.worker(worker.Config{}, s.takes(0))
		w.Isolate()
		time.Sleep(108 * time.Second)
		if _, running, _ := s.read(); running != 1 {
			s.t.Fatal("the function was cancelled before its lease had ended")
		}
		time.Sleep(4 * time.Second)
		if _, running, _ := s.read(); running > 0 {
			s.t.Fatal("the function has outlasted its lease")
		}
		s.wantCalls(1)
		s.want(15*time.Second, "k", "ok k")
	})
}

func TestWorkerTimeoutNeedsItsCapability(t *testing.T) {
	story(t, 1, job{WorkerTimeout: 5 * time.Minute}, func(s *shop) {
		wantCount := func(count int64) {
			s.t.Helper()
			stored, err := s.Node(0).Admin().(admin.FullNode).StoredWork(s.t.Context())
			if err != nil || stored.Counts[work.TimeoutCapability] != count {
				s.t.Errorf("the counts are %v, %v; want %d", stored.Counts, err, count)
			}
		}
		long := s.fetch("long")
		s.report(long, "", 200, `"lease_ms":290000`)
		s.hold(work.TimeoutCapability)
		short := s.fetch("short")
		s.report(short, "", 200, `"lease_ms":20000`)
		s.report(long, "", 200, `"lease_ms":290000`)
		s.wantWarning("worker_timeout_ignored", work.TimeoutCapability)
		wantCount(1)
		s.report(long, `,"result":"x"`, 200, `"done"`)
		wantCount(0)
	})
}

func (s *shop) wantWarning(words ...string) {
	s.t.Helper()
	testcluster.Eventually(s.t, "the warning", func() error {
		_, status := s.Request(s.Node(0), "GET", "/v1/cluster/status", "")
		return testcluster.Mentions(status, words...)
	})
}

func TestWorkerTimeoutIsChecked(t *testing.T) {
	for _, timeout := range []time.Duration{-time.Minute, 29 * time.Second} {
		err := typed.Methods{job{Name: "job", WorkerTimeout: timeout}.Remote()}.CheckMethods()
		if err := testcluster.Mentions(err, "WorkerTimeout", "at least 30s"); err != nil {
			t.Error(err)
		}
	}
}

// lose lets the try of a key be given up.
func (s *shop) lose(key string) (handle string) {
	handle = s.fetch(key)
	time.Sleep(work.LossTime + 5*time.Second)
	return handle
}

func TestLateSuccessCounts(t *testing.T) {
	for name, meanwhile := range map[string]func(s *shop){
		"nothing":         func(*shop) {},
		"the next waits":  func(s *shop) { s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":0}`, 204) },
		"a deploy":        func(s *shop) { s.hold() },
		"a resize":        func(s *shop) { s.Resize(16) },
		"the task parked": func(s *shop) { s.operate("park", `{"all":true}`) },
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 3, job{}, func(s *shop) {
				handle := s.lose("k")
				meanwhile(s)
				time.Sleep(time.Second)
				s.report(handle, "", 200, `"cancel"`)
				for range 2 {
					s.report(handle, `,"result":"late"`, 200, `"done"`)
				}
				s.worker(worker.Config{}, s.takes(0))
				time.Sleep(5 * time.Second)
				s.want(time.Second, "k", "ok late")
				s.wantCalls(0)
			})
		})
	}
}

func TestOnlyALateSuccessOfTheLastTryCounts(t *testing.T) {
	story(t, 3, job{Retry: typed.Retry{Tries: 3}}, func(s *shop) {
		first := s.lose("k")
		altered := first[:4] + "altered" + first[11:]
		s.report(altered, `,"result":"altered"`, 200, `"done"`)
		s.report(first, `,"error":{"message":"late","permanent":true}`, 200, `"done"`)
		s.report(first, `,"result":{"unreadable":1}`, 200, `"done"`)
		s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"number":1,"command":"note","args":"late"}`, first), 200, `"over":true`)

		second := s.next(2)
		s.report(first, `,"result":"while the second runs"`, 200, `"done"`)
		s.report(second, `,"error":{"message":"broken"}`, 200, `"done"`)
		s.report(first, `,"result":"after the second"`, 200, `"done"`)
		s.report(second, `,"result":"after its own failure"`, 200, `"done"`)

		third := s.next(3)
		s.want(work.LossTime+time.Second, "k", "failed attempts=3…has not reported")
		s.report(third, `,"result":"after Else"`, 200, `"done"`)
		time.Sleep(time.Second)
		s.want(time.Second, "k", "failed")
	})
}

// next polls for a further try.
func (s *shop) next(attempt int) (handle string) {
	s.t.Helper()
	var assigned work.Assignment
	text := s.post("jobs/poll", `{"worker":"w","tasks":["job"]}`, 200, fmt.Sprintf(`"attempt":%d`, attempt))
	s.Must(json.Unmarshal([]byte(text), &assigned))
	return assigned.Tries[0].Handle
}

func TestLateSuccessDoesNotReviveAPurgedKey(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		handle := s.lose("k")
		_, err := purge.Do(s.t.Context(), s.caller, "k", none{})
		s.Must(err)
		s.report(handle, `,"result":"late"`, 200, `"done"`)
		time.Sleep(time.Second)
		s.want(time.Second, "k")
	})
}

func TestSuccessAfterTheTimeoutCounts(t *testing.T) {
	story(t, 1, job{Timeout: time.Second}, func(s *shop) {
		handle := s.fetch("k")
		for range 10 {
			time.Sleep(work.ReportEvery)
			s.report(handle, "", 200, `"cancel"`)
		}
		s.report(handle, `,"result":"late"`, 200, `"done"`)
		s.want(time.Second, "k", "ok late")
	})
}

func TestSuccessDuringALongCutIsNotRepeated(t *testing.T) {
	story(t, 3, job{}, func(s *shop) {
		w := s.worker(worker.Config{}, s.takes(10*time.Second))
		keys := s.start("k", 8)
		s.awaitRunning(8)
		w.Isolate()
		time.Sleep(45 * time.Second)
		s.Heal()
		s.wantDone(20*time.Second, keys)
		s.wantCalls(8)
	})
}
