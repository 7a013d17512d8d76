package proxied

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// job says what a run's task does. Each try first appends the job's name to the file "starts".
type job struct {
	Name    string
	Queue   string  // of the Go worker that is to run it; the Python worker runs it if empty
	Seconds float64 // that it takes at least
	Until   string  // a file for which it then waits
	Hog     bool    // its first try uses up the worker's memory instead of ending

	Task string `json:",omitempty"` // limited or patient, for a Go worker; the usual task if empty
	Size int    `json:",omitempty"` // if positive, the Python worker returns so many x instead of the name
	Fail bool   `json:",omitempty"` // the Python worker's function fails with the message "no luck"
}

// hangs is the name of a job whose function in a Go worker never returns.
const hangs = "hangs"

var (
	runJob   = workflow.Workflow[job, string]{Service: "jobs", Name: "run"}
	inGo     = typed.Task[job, string]{Service: "jobs", Name: "go", Timeout: 10 * time.Minute}
	inPython = typed.Task[job, string]{Service: "jobs", Name: "python", Timeout: 10 * time.Minute, Retry: typed.Retry{Tries: 2}}
	limited  = typed.Task[job, string]{Service: "jobs", Name: "limited", Timeout: 10 * time.Minute, Limit: typed.Limit{AtOnce: 8}}
	patient  = typed.Task[job, string]{Service: "jobs", Name: "patient", Timeout: 10 * time.Minute, WorkerTimeout: 5 * time.Minute}
)

func nodeConfig() ringcore.Config {
	service := workflow.Service("jobs", runJob.By(onRun), inGo.Remote(), inPython.Remote(), limited.Remote(), patient.Remote())
	return ringcore.Config{Services: []ringcore.Service{service}, Partitions: 8, WithoutKV: true}
}

const childEnv = "RINGCORE_TEST_CHILD"

func TestMain(m *testing.M) {
	switch os.Getenv(childEnv) {
	case "ringcore":
		cli.Main(nodeConfig())
	case "worker":
		if err := work(os.Args[1], os.Args[2]); err != nil {
			log.Fatal(err)
		}
	default:
		m.Run()
	}
}

func onRun(w *workflow.Run, j job) (string, error) {
	if j.Queue == "" {
		return workflow.Do(w, inPython, j).Wait()
	}
	task := map[string]typed.Task[job, string]{"": inGo, limited.Name: limited, patient.Name: patient}[j.Task]
	return workflow.Do(w, task.Queue(j.Queue), j).Wait()
}

// grace is how long a Go worker's tries may go on after SIGTERM.
const grace = 5 * time.Second

// work is a Go worker. It trusts the cluster's authority, and has no certificate of its own.
func work(endpoint, queue string) error {
	secure, err := client.LoadTLS("trust")
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	return worker.Run(ctx, worker.Config{
		Endpoints: []string{endpoint}, TLS: secure, Token: os.Getenv("RINGCORE_TOKEN"), TokenFile: os.Getenv("RINGCORE_TOKEN_FILE"),
		Name: "go-" + queue, Queues: []string{queue}, Slots: 8, Grace: grace,
	}, inGo.By(doJob), limited.By(doJob), patient.By(doJob))
}

func doJob(ctx context.Context, run typed.Run, j job) (string, error) {
	starts, err := os.OpenFile("starts", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return "", err
	}
	_, err = fmt.Fprintln(starts, j.Name)
	if err := errors.Join(err, starts.Close()); err != nil {
		return "", err
	}
	if j.Name == hangs {
		select {}
	}
	for began := time.Now(); time.Since(began).Seconds() < j.Seconds || !exists(j.Until); {
		typed.Beat(ctx, fmt.Sprintf("%.0f s done", time.Since(began).Seconds()))
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	if j.Hog && run.Attempt == 1 {
		return "", useUpMemory()
	}
	return j.Name, nil
}

func exists(file string) bool {
	_, err := os.Stat(filepath.Clean(file))
	return err == nil
}

// outOfMemory matches what a process says when useUpMemory ends it. Go's runtime or the race detector may be the first to fail.
var outOfMemory = regexp.MustCompile(`out of memory|cannot allocate memory|ThreadSanitizer failed to allocate`)

// useUpMemory limits this process to 256 MiB, and asks for more. It returns only if that does not end the process.
func useUpMemory() error {
	const limit = 256 << 20
	if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: limit, Max: limit}); err != nil {
		return err
	}
	var held []string
	for range 2 * limit >> 20 {
		held = append(held, strings.Repeat("x", 1<<20))
	}
	runtime.KeepAlive(held)
	return errors.New("the limit on memory has no effect")
}

// foreignWorker returns the command of the Python worker, which runs in the test's folder.
//
// RINGCORE_TEST_WORKER replaces it with the words of another command, to test a worker in another language. That gets the endpoint
// as its last argument, a token in RINGCORE_TOKEN, and for HTTPS the file with the authority in SSL_CERT_FILE. It serves the task
// "python" of the service "jobs", whose arguments are a job. Its function
//  1. appends a line with Name to the file "starts";
//  2. waits until Seconds have passed and the file Until exists. If it is told to stop meanwhile, it appends Name to "stops", and fails;
//  3. fails with "no luck" if Fail is set, returns Size times "x" if that is set, and else returns Name.
func foreignWorker(example, endpoint, token string) *exec.Cmd {
	words := strings.Fields(os.Getenv("RINGCORE_TEST_WORKER"))
	if len(words) == 0 {
		words = []string{"python3", "-B", "-c", pythonWorker}
	}
	cmd := exec.Command(words[0], append(words[1:], endpoint)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+example, "SSL_CERT_FILE=trust/ca.crt", "RINGCORE_TOKEN="+token, "no_proxy=*")
	return cmd
}

const pythonWorker = `
import os, sys, time, worker

def note(file, job):
    with open(file, "a") as lines:
        print(job["Name"], file=lines)

def do_job(job, cancelled):
    note("starts", job)
    end = time.monotonic() + job["Seconds"]
    while time.monotonic() < end or not os.path.exists(job["Until"]):
        if cancelled.wait(0.1):
            note("stops", job)
            raise InterruptedError()
    if job.get("Fail"):
        raise ValueError("no luck")
    return "x" * job.get("Size", 0) or job["Name"]

worker.serve(sys.argv[1], "jobs", {"python": do_job})
`
