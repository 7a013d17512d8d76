//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/ringcoretest"
)

// TestMain lets the test binary stand in for the shop's.
func TestMain(m *testing.M) {
	if os.Getenv("WEBAPP_TEST_MAIN") != "" {
		main()
		return
	}
	m.Run()
}

// shop is a real process of the program, with its database and one visitor.
type shop struct {
	*testDatabase
	dir     string
	visitor *http.Client
	process *exec.Cmd
	addrs   struct{ Shop, HTTP string }
}

func openShop(t *testing.T, flags ...string) *shop {
	jar, err := cookiejar.New(nil)
	must(t, err)
	s := &shop{testDatabase: startPostgres(t), dir: t.TempDir(), visitor: &http.Client{Jar: jar, Timeout: time.Minute}}
	s.start(flags...)
	return s
}

func (s *shop) command(flags ...string) *exec.Cmd {
	self, err := os.Executable()
	must(s.t, err)
	cmd := exec.Command(self, flags...)
	cmd.Dir = s.dir
	cmd.Env = []string{"WEBAPP_TEST_MAIN=1", "STAFF_PASSWORD=sesame", "OTEL_BSP_SCHEDULE_DELAY=20", "DATABASE_URL=" + s.url + " application_name=shop"}
	return cmd
}

// start runs a process, with new files "log" and "spans", and waits until it serves.
func (s *shop) start(flags ...string) {
	log, err := os.Create(filepath.Join(s.dir, "log"))
	must(s.t, err)
	defer log.Close()
	spans, err := os.Create(filepath.Join(s.dir, "spans"))
	must(s.t, err)
	defer spans.Close()
	s.process = s.command(append(flags, "-name=n1", "-addr=127.0.0.1:0", "-listen=127.0.0.1:0", "-partitions=8")...)
	s.process.Stdout, s.process.Stderr = spans, log
	must(s.t, s.process.Start())
	s.t.Cleanup(s.kill)
	ringcoretest.Eventually(s.t, "the shop opens", func() error {
		for line := range bytes.Lines(s.read("log")) {
			if bytes.Contains(line, []byte("shop open")) {
				return json.Unmarshal(line, &s.addrs)
			}
		}
		return fmt.Errorf("its log:\n%s", s.read("log"))
	})
}

// kill sends SIGKILL.
func (s *shop) kill() {
	s.process.Process.Kill()
	s.process.Wait()
}

func (s *shop) read(file string) []byte {
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	must(s.t, err)
	return text
}

// ask sends a form, checks the status of the answer, and returns its text.
func (s *shop) ask(method, path, form string, status int) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.addrs.Shop+path, strings.NewReader(form))
	must(s.t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	res, err := s.visitor.Do(req)
	must(s.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(s.t, err)
	if res.StatusCode != status {
		s.t.Fatalf("%s %s: %s %s, want %d", method, path, res.Status, text, status)
	}
	return strings.TrimSpace(string(text))
}

func (s *shop) logIn() { s.ask("POST", "/login", "password=sesame", 200) }

func (s *shop) order() (id string) { return s.ask("POST", "/orders", "item=lamp", 200) }

// awaitSpan returns the trace of the first span that this process has exported with all the given texts.
func (s *shop) awaitSpan(texts ...string) (traceID string) {
	s.t.Helper()
	var span struct{ SpanContext struct{ TraceID string } }
	ringcoretest.Eventually(s.t, "a span is exported", func() error {
		for line := range bytes.Lines(s.read("spans")) {
			if containsAll(string(line), texts) {
				return json.Unmarshal(line, &span)
			}
		}
		return fmt.Errorf("none has %q", texts)
	})
	return span.SpanContext.TraceID
}

func containsAll(text string, parts []string) bool {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return false
		}
	}
	return true
}
