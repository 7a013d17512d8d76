package workers

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// post sends what a worker in another language would, and returns the answer.
func (s *shop) post(route, body string, status int, words ...string) string {
	s.t.Helper()
	response, text := s.Request(s.Node(0), "POST", work.Mount+route, body, "Content-Type", "application/json")
	if err := testcluster.Mentions(text, words...); err != nil || response.StatusCode != status {
		s.t.Errorf("%s with %.200s: %d %.300s; want %d with %q", route, body, response.StatusCode, text, status, words)
	}
	return text
}

// fetch starts a job, and polls for it.
func (s *shop) fetch(key string) (handle string) {
	s.t.Helper()
	s.order(key, order{Args: "x"})
	var assigned work.Assignment
	text := s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":1}`, 200, `"args":"x"`, `"key":"`+key+`"`, `"attempt":1`)
	s.Must(json.Unmarshal([]byte(text), &assigned))
	return assigned.Tries[0].Handle
}

func (s *shop) report(handle, more string, status int, words ...string) {
	s.t.Helper()
	s.post("jobs/report", fmt.Sprintf(`{"handle":%q%s}`, handle, more), status, words...)
}

func TestProtocolByHand(t *testing.T) {
	story(t, 3, job{Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":0}`, 204)
		handle := s.fetch("k")
		s.report(handle, `,"beat":"half"`, 200, `"verdict":"run"`, `"lease_ms":20000`)
		for range 2 {
			s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"number":1,"command":"note","args":"a"}`, handle), 200, `{"reply":1}`)
		}
		s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"number":2,"command":"note","args":""}`, handle), 200, `"code":"declined"`, "402")
		s.report(handle, `,"result":"first"`, 200, `"done"`)
		s.report(handle, `,"result":"second"`, 200, `"done"`)
		s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"number":3,"command":"note","args":"b"}`, handle), 200, `"over":true`)
		s.want(time.Second, "k", "note a", "ok first")

		s.report(s.fetch("null"), `,"result":null`, 200, `"done"`)
		s.want(time.Second, "null", "ok ")
		s.report(s.fetch("mistyped"), `,"result":{}`, 200, `"done"`)
		s.want(time.Second, "mistyped", "failed…it is no string")
		s.report(s.fetch("failing"), `,"error":{"message":"broken"}`, 200, `"done"`)
		s.want(time.Second, "failing", "failed…broken")
	})
}

// So a worker that was written before Task.With obeys them.
func TestOptionsOfACallComeInTheFieldsOfDeclaredOnes(t *testing.T) {
	declared := job{Timeout: time.Hour, Heartbeat: time.Minute}
	story(t, 1, declared.With(typed.TaskOptions{Timeout: 7 * time.Second, Heartbeat: 3 * time.Second}), func(s *shop) {
		s.order("k", order{Args: "x"})
		s.post("jobs/poll", `{"worker":"w","tasks":["job"]}`, 200, `"timeout_ms":7000,`, `"heartbeat_ms":3000,`)
	})
}

func TestBadRequestsAreRefused(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		s.post("other/poll", `{"worker":"w","tasks":["job"]}`, 404, "unknown_service")
		s.post("jobs/poll", `{"tasks":["job"]}`, 400, "worker")
		s.post("jobs/poll", `{"worker":"w"}`, 400, "0 tasks")
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"free":1001}`, 400, "1000")
		s.post("jobs/poll", `{"worker":"w","tasks":["job"],"queue":"q"}`, 400, "queue")
		s.post("jobs/poll", `{"worker":"`+strings.Repeat("w", 64<<10)+`"}`, 413)
		s.report("nonsense", "", 400, "handle")
		handle := s.fetch("k")
		s.report(handle, `,"result":1,"error":{"message":"m"}`, 400, "send one")
		s.report(handle, `,"error":{"message":"m","code":"Bad Code","status":402}`, 400, "code")
		s.report(handle, `,"result":"`+strings.Repeat("x", work.MaxValue)+`"`, 413, "store it elsewhere")
		s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"command":"note"}`, handle), 400, "number")
		s.report(handle, "", 200, `"run"`)
	})
}

func TestHandleIsGoodOnlyForItsOwnTry(t *testing.T) {
	task := declare(job{})
	other := job{Service: "other", Name: "job"}
	services := testcluster.Services(jobs(task, task.Remote()), typed.Service("other", other.Remote()))
	story(t, 3, job{}, func(s *shop) {
		handle := s.fetch("k")
		raw, err := base64.RawURLEncoding.DecodeString(handle)
		s.Must(err)
		for i := range raw {
			raw[i] ^= 1
			altered := base64.RawURLEncoding.EncodeToString(raw)
			raw[i] ^= 1
			_, text := s.Request(s.Node(0), "POST", work.Mount+"jobs/report", fmt.Sprintf(`{"handle":%q,"result":"altered"}`, altered))
			_, more := s.Request(s.Node(0), "POST", work.Mount+"jobs/command", fmt.Sprintf(`{"handle":%q,"number":1,"command":"note","args":"altered"}`, altered))
			if strings.Contains(text, `"run"`) || strings.Contains(more, `"reply"`) {
				s.t.Errorf("with byte %d changed: %s %s", i, text, more)
			}
		}
		s.post("other/report", fmt.Sprintf(`{"handle":%q,"result":"other"}`, handle), 200, `"done"`)
		s.report(handle, `,"error":{"message":"once"}`, 200, `"done"`)
		text := s.post("jobs/poll", `{"worker":"w","tasks":["job"]}`, 200, `"attempt":2`) // free is 1
		var next work.Assignment
		s.Must(json.Unmarshal([]byte(text), &next))
		s.report(handle, `,"result":"of the first try"`, 200, `"done"`)
		s.post("jobs/command", fmt.Sprintf(`{"handle":%q,"number":9,"command":"note","args":"old"}`, handle), 200, `"over":true`)
		s.report(next.Tries[0].Handle, `,"result":"own"`, 200, `"done"`)
		s.want(time.Second, "k", "ok own")
	}, services)
}

func TestWorkerNeedsItsRole(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		anonymous, err := certs.AnonymousConfig(s.Authority())
		s.Must(err)
		tokenOf := func(user admin.UserRequest) string {
			made, err := s.Node(0).Admin().AddUser(s.t.Context(), user)
			s.Must(err)
			return made.Token
		}
		for token, refusal := range map[string]string{
			"": "401", tokenOf(admin.UserRequest{Name: "a", Role: "write"}): "403",
			tokenOf(admin.UserRequest{Name: "b", Role: "worker", Services: []string{"other"}}): "403",
		} {
			web := s.HTTP()
			web.Transport.(*http.Transport).TLSClientConfig = anonymous
			cfg := worker.Config{Endpoints: []string{"https://" + s.Node(0).Info().HTTPAddr}, Token: token, HTTPClient: web, Logger: slog.New(slog.DiscardHandler)}
			s.WantError(worker.Run(s.t.Context(), cfg, s.task.By(behaves)), refusal)
		}
		s.worker(worker.Config{TLS: anonymous, Token: tokenOf(admin.UserRequest{Name: "c", Role: "worker", Services: []string{service}})}, s.takes(0))
		s.wantDone(time.Second, s.start("k", 1))
		_, err = s.Node(0).Admin().RemoveUser(s.t.Context(), "c")
		s.Must(err)
		later := s.start("later", 1) // the open poll must not get it
		time.Sleep(5 * time.Second)
		s.wantCalls(1)
		s.worker(worker.Config{}, behaves)
		s.want(2*time.Second, later[0], "ok later0 1")
	}, testcluster.Secure)
}

func TestRunRefusesWhatCannotWork(t *testing.T) {
	task := declare(job{})
	fine := worker.Config{Endpoints: []string{"http://node.invalid"}}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for want, err := range map[string]error{
		"no Endpoints":    worker.Run(ended, worker.Config{}, task.By(behaves)),
		"no URL":          worker.Run(ended, worker.Config{Endpoints: []string{"node.invalid:8098"}}, task.By(behaves)),
		"queue":           worker.Run(ended, worker.Config{Endpoints: fine.Endpoints, Queues: []string{""}}, task.By(behaves)),
		"no task":         worker.Run(ended, fine),
		"has no function": worker.Run(ended, fine, task.Remote()),
		"twice":           worker.Run(ended, fine, task.By(behaves), task.By(behaves)),
		"has no data":     worker.Run(ended, fine, then.By(nil)),
	} {
		if err := testcluster.Mentions(err, want); err != nil {
			t.Error(err)
		}
	}
}
