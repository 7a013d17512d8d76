package proxied

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestPythonWorkerObeysTheProtocol checks the rules of docs/services/workers.md, with a node and a proxy in the test's process.
func TestPythonWorkerObeysTheProtocol(t *testing.T) {
	testenv.Slow(t)
	installed(t, "python3")
	for name, rule := range map[string]func(*exam){
		"only a node's verdict counts":       (*exam).strayAnswers,
		"an error is reported":               (*exam).failure,
		"a result that is too large":         (*exam).largeResult,
		"a cancel stops the function":        (*exam).cancel,
		"the end of a lease stops it":        (*exam).endOfLease,
		"a report does not wait for another": (*exam).silentNode,
		"a lost poll is named":               (*exam).lostPoll,
		"a stop lets the try finish":         (*exam).stop,
	} {
		t.Run(name, func(t *testing.T) { rule(newExam(t)) })
	}
}

// exam is a story with one node, whose worker is yet to be started.
type exam struct {
	*story
	node http.Handler
}

// call is a request of the worker.
type call struct {
	w     http.ResponseWriter
	r     *http.Request
	route string

	ID            string
	Lost          []string
	Result, Error json.RawMessage
}

func newExam(t *testing.T) *exam {
	cfg := nodeConfig()
	cfg.Dir = t.TempDir()
	cfg.Addr = "127.0.0.1:0"
	cfg.Logger = slog.New(slog.DiscardHandler)
	node, err := ringcore.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	e := &exam{story: &story{site: &site{t: t, dir: t.TempDir(), token: "secret"}, on: node, starts: make(map[string]int)}}
	t.Cleanup(func() { e.must(node.Close()) })
	e.must(node.Ready(t.Context()))
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.Info().HTTPAddr})
	forward.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	e.node = forward
	e.write("starts", "")
	e.write("stops", "")
	return e
}

// startBehind starts the worker. proxy gets all its requests.
func (e *exam) startBehind(proxy func(*call)) *launch.Process {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &call{w: w, r: r, route: path.Base(r.URL.Path)}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the worker has gone
		}
		if json.Unmarshal(body, c) != nil || r.Method != http.MethodPost || r.Header.Get("Authorization") != "Bearer secret" {
			e.t.Errorf("the worker has sent %s %s with %v and %.200s", r.Method, r.URL, r.Header, body)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		proxy(c)
	}))
	e.t.Cleanup(server.Close)
	return e.startPythonWorker(server.URL)
}

func (e *exam) pass(c *call) { e.node.ServeHTTP(c.w, c.r) }

// ask passes a call on, and keeps the answer from the worker.
func (e *exam) ask(c *call) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	e.node.ServeHTTP(answer, c.r)
	return answer
}

func (c *call) answer(status int, body string) {
	c.w.WriteHeader(status)
	_, _ = io.WriteString(c.w, body) // the worker may have gone
}

// awaitFailure waits until a run has failed after so many tries.
func (e *exam) awaitFailure(name string, tries int, words string) {
	ctx, cancel := context.WithTimeout(e.t.Context(), 2*time.Minute)
	defer cancel()
	_, err := runJob.Result(ctx, e.on, name)
	if err == nil || ctx.Err() != nil || strings.Contains(err.Error(), "has not reported") {
		e.t.Fatalf("the run has ended with %v", err)
	}
	e.must(says(err.Error(), words))
	e.starts[name] = tries
	e.must(e.checkStarts())
}

func (e *exam) awaitStop(name string) {
	e.until("the function has stopped", func() error { return says(e.read("stops"), name) })
}

// strayAnswers gives each of these to a poll, and to the report with the result.
func (e *exam) strayAnswers() {
	strays := []func(*call){
		func(c *call) { c.answer(429, "slow down") },
		func(c *call) { c.answer(400, "<html>Bad Request</html>") },
		func(c *call) { c.answer(401, `{"detail":"log in first"}`) },
		func(c *call) { c.answer(413, "") },
		func(c *call) { c.answer(502, "[]") },
		func(c *call) { c.answer(200, "<html>Back soon</html>") },
		func(c *call) { c.answer(200, `{"status":"ok"}`) },
		func(c *call) { http.Redirect(c.w, c.r, c.r.URL.Path, http.StatusMovedPermanently) },
		func(c *call) {
			problem.Write(c.w, c.r, ringcore.Errorf(ringcore.CodeBadRequest, "this port needs TLS"))
		},
	}
	var polls, results atomic.Int64
	e.startBehind(func(c *call) {
		n := int64(len(strays))
		switch {
		case c.route == "poll":
			n = polls.Add(1) - 1
		case c.Result != nil:
			n = results.Add(1) - 1
		}
		if n < int64(len(strays)) {
			strays[n](c)
		} else {
			e.pass(c)
		}
	})
	e.begin(job{Name: "k", Until: "."})
	e.awaitResults()
}

func (e *exam) failure() {
	e.startBehind(e.pass)
	e.order(job{Name: "k", Until: ".", Fail: true})
	e.awaitFailure("k", 2, "no luck")
}

func (e *exam) largeResult() {
	e.startBehind(e.pass)
	for name, size := range map[string]int{"for a result": 1 << 20, "for a request": 5 << 20} {
		e.order(job{Name: name, Until: ".", Size: size})
		e.awaitFailure(name, 1, "")
	}
}

func (e *exam) cancel() {
	e.startBehind(e.pass)
	e.begin(job{Name: "k", Until: "never"})
	e.must(runJob.Cancel(e.t.Context(), e.on, "k"))
	e.awaitStop("k")
	e.awaitFailure("k", 1, "cancel")
}

// endOfLease shortens the first lease, and lets no report through.
func (e *exam) endOfLease() {
	var last atomic.Value
	e.startBehind(func(c *call) {
		if c.route != "poll" {
			last.Store(string(c.Error))
			c.answer(502, "")
			return
		}
		sent := time.Now()
		answer := e.ask(c)
		lease := fmt.Sprint(`"lease_ms":`, (time.Since(sent) + 3*time.Second).Milliseconds())
		c.answer(answer.Code, leaseField.ReplaceAllString(answer.Body.String(), lease))
	})
	e.begin(job{Name: "k", Until: "never"})
	e.awaitStop("k")
	e.until("the worker reports an interruption", func() error {
		return says(strings.ReplaceAll(fmt.Sprint(last.Load()), " ", ""), `"interrupted":true`)
	})
}

var leaseField = regexp.MustCompile(`"lease_ms":\d+`)

// silentNode answers no report until two are open at a time.
func (e *exam) silentNode() {
	var open atomic.Int64
	overlapped := make(chan struct{})
	overlap := sync.OnceFunc(func() { close(overlapped) })
	e.startBehind(func(c *call) {
		if c.route == "poll" {
			e.pass(c)
			return
		}
		defer open.Add(-1)
		if open.Add(1) > 1 {
			overlap()
		}
		select {
		case <-overlapped:
			e.write("answered", "")
			e.pass(c)
		case <-c.r.Context().Done():
		}
	})
	e.begin(job{Name: "k", Until: "answered"})
	e.awaitResults()
}

// lostPoll drops the first answer that has a try.
func (e *exam) lostPoll() {
	var dropped atomic.Pointer[string]
	var named atomic.Bool
	e.startBehind(func(c *call) {
		if id := dropped.Load(); id != nil && slices.Contains(c.Lost, *id) {
			named.Store(true)
		}
		answer := e.ask(c)
		if c.route == "poll" && answer.Code == http.StatusOK && dropped.CompareAndSwap(nil, &c.ID) {
			c.answer(504, "")
			return
		}
		c.answer(answer.Code, answer.Body.String())
	})
	e.begin(job{Name: "k", Until: "."})
	e.awaitResults()
	if !named.Load() {
		e.t.Errorf("no poll has had %q in lost", *dropped.Load())
	}
}

func (e *exam) stop() {
	worker := e.startBehind(e.pass)
	e.begin(job{Name: "k", Seconds: 3, Until: "stopping"})
	e.must(worker.Signal(syscall.SIGTERM))
	e.write("stopping", "")
	e.until("the worker has exited", func() error {
		select {
		case <-worker.Exited():
			return nil
		default:
			return errors.New("it runs")
		}
	})
	if state := worker.Cmd.ProcessState; !state.Success() {
		e.t.Fatalf("it has ended with %v", state)
	}
	e.awaitResults()
}
