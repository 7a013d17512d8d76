package workers

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
)

// hire adds the user "workers", and returns its token, and TLS without a client's certificate.
func (s *shop) hire() (token string, anonymous *tls.Config) {
	anonymous, err := certs.AnonymousConfig(s.Authority())
	s.Must(err)
	made, err := s.Node(0).Admin().AddUser(s.t.Context(), admin.UserRequest{Name: "workers", Role: "worker"})
	s.Must(err)
	return made.Token, anonymous
}

func (s *shop) rotate() (token string) {
	made, err := s.Node(0).Admin().RotateUser(s.t.Context(), "workers")
	s.Must(err)
	return made.Token
}

func (s *shop) write(file, text string) { s.Must(os.WriteFile(file, []byte(text), 0o600)) }

// mount updates the file "token" in dir as Kubernetes does: it swaps a link to a new folder. Size and time stay the same.
func (s *shop) mount(dir, token string) {
	version, err := os.MkdirTemp(dir, "..version") //nolint:usetesting // it must be in dir
	s.Must(err)
	s.write(filepath.Join(version, "token"), token)
	s.Must(os.Chtimes(filepath.Join(version, "token"), time.Unix(1, 0), time.Unix(1, 0)))
	s.Must(os.Symlink(version, filepath.Join(dir, "..new")))
	s.Must(os.Rename(filepath.Join(dir, "..new"), filepath.Join(dir, "..data")))
}

func TestTokenFileIsReadAgainWhenItChanges(t *testing.T) {
	story(t, 1, job{Retry: typed.Retry{Tries: 1}}, func(s *shop) {
		token, anonymous := s.hire()
		dir := s.t.TempDir()
		file := filepath.Join(dir, "token")
		s.mount(dir, token)
		s.Must(os.Symlink(filepath.Join(dir, "..data", "token"), file))
		var log logbook
		release := make(chan none)
		s.worker(worker.Config{TLS: anonymous, TokenFile: file, Logger: log.logger()}, s.until(release))
		keys := s.start("k", 1)
		s.awaitRunning(1)
		for _, change := range []func(){
			func() { s.mount(dir, s.rotate()) },
			func() { s.write(file, s.rotate()+"\n") },
			func() { s.write(file, "\ufeff"+s.rotate()+"\r\n") },
			func() {
				token = s.rotate()
				time.Sleep(10 * time.Second)
				s.write(file, token)
			},
			func() { s.write(file, "") },
			func() { s.write(file, token[:len(token)/2]) },
			func() { s.write(file, "two\nlines") },
			func() { s.Must(os.Remove(file)) },
			func() { s.write(file, s.rotate()) },
		} {
			change()
			time.Sleep(40 * time.Second)
		}
		close(release)
		s.wantDone(time.Second, append(keys, s.start("later", 1)...))
		s.wantCalls(2)
		s.Must(testcluster.Mentions(log.String(), "holds no token", "the token file has changed"))
		if strings.Contains(log.String(), token[:len(token)/2]) {
			s.t.Errorf("the log has a token:\n%s", &log)
		}
	}, testcluster.Secure)
}

func TestRunEndsTwoMinutesAfterNodesRefuseItsToken(t *testing.T) {
	story(t, 1, job{}, func(s *shop) {
		token, anonymous := s.hire()
		causes := make(chan error, 1)
		ended := s.runWorker(worker.Config{TLS: anonymous, Token: token, Grace: time.Hour}, func(ctx context.Context, run typed.Run, _ string) (string, error) {
			defer s.enter(run)()
			causes <- sleep(ctx, time.Hour)
			return "", ctx.Err()
		})
		s.start("k", 1)
		s.awaitRunning(1)
		s.rotate()
		s.WantError(<-causes, "a node has refused the worker's Token", "401")
		time.Sleep(99 * time.Second)
		if len(ended) > 0 {
			s.t.Fatalf("the worker has ended early: %v", <-ended)
		}
		s.WantError(s.awaitEnd(ended, 30*time.Second), "a node has refused the worker's Token", "401")
	}, testcluster.Secure)
}

func TestRunRefusesAnUnusableTokenFile(t *testing.T) {
	task := declare(job{})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	run := func(token, content string) error {
		file := filepath.Join(t.TempDir(), "token")
		if content != "" {
			if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return worker.Run(ended, worker.Config{Endpoints: []string{"https://node.invalid"}, Token: token, TokenFile: file}, task.By(behaves))
	}
	for want, err := range map[string]error{
		"TokenFile: open": run("", ""), "holds no token": run("", "\n"), "UTF-16": run("", "\xff\xfea\x00"), "both": run("a", "b"),
	} {
		if err := testcluster.Mentions(err, want); err != nil {
			t.Error(err)
		}
	}
}
