package kv

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

// serveGuardedRESP serves the user app, who may write database 1.
func serveGuardedRESP(t *testing.T, stallTimeout time.Duration) (addr, token string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	token, hash := auth.NewToken("app")
	users := auth.Users{"app": {Grant: auth.Grant{Role: auth.Write, Buckets: []string{"redis-1"}}, TokenHash: hash}}
	guard := &auth.Guard{Users: func() (auth.Users, bool) { return users, true }, Log: slog.New(slog.DiscardHandler)}
	done := make(chan error, 1)
	go func() {
		done <- ServeRESP(t.Context(), ln, newExactFake().kv(), RESPConfig{Auth: guard, stallTimeout: stallTimeout})
	}()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return ln.Addr().String(), token
}

func TestRESPAuth(t *testing.T) {
	addr, token := serveGuardedRESP(t, 0)
	long := strings.Repeat("x", resp.MaxUnauthenticated)
	script := [][2]string{ // a command, and how the lines of its reply begin
		{"GET k", "-NOAUTH"},
		{"NOSUCH", "-NOAUTH"},
		{"HELLO 3", "-NOAUTH"},
		{"AUTH app " + long, "-NOAUTH"},
		{"AUTH app wrong", "-WRONGPASS"},
		{`AUTH default ""`, "-WRONGPASS"},
		{"HELLO 2 AUTH other " + token, "-WRONGPASS"},
		{"AUTH app " + token, "+OK"},
		{"ECHO " + long, "$ x"},
		{"AUTH app wrong", "-WRONGPASS"},
		{"ACL WHOAMI", "$3 app"},
		{"SET k v", "-NOPERM"},
		{"GET j", "-NOPERM"},
		{"SELECT 1", "+OK"},
		{"SET k v", "+OK"},
		{"FLUSHALL", "-NOPERM"},
		{"MOVE k 0\r\nCOPY k j DB 0\r\nCOPY k j DB 1", "-NOPERM -NOPERM :1"},
		{"SELECT 0\r\nCOPY k i DB 1\r\nMOVE k 1\r\nRANDOMKEY\r\nSELECT 1", "+OK -NOPERM -NOPERM -NOPERM +OK"},
		{"MULTI\r\nMOVE k 0\r\nEXEC\r\nDEL j", "+OK -NOPERM -EXECABORT :1"},
		{"MULTI\r\nDEL k\r\nSELECT 0\r\nDEL k\r\nEXEC", "+OK +QUEUED +QUEUED -NOPERM -EXECABORT"},
		{"SELECT 0\r\nMULTI\r\nSELECT 1\r\nGET k\r\nEXEC", "+OK +OK +QUEUED +QUEUED *2 +OK $1 v"},
		{"RESET\r\nPING", "+RESET -NOAUTH"},
		{"AUTH " + token + "\r\nPING", "+OK +PONG"},
	}
	for _, pipelined := range []bool{false, true} {
		c, r := rawRESP(t, addr)
		if pipelined {
			var all strings.Builder
			for _, step := range script {
				fmt.Fprint(&all, step[0], "\r\n")
			}
			send(t, c, all.String())
		}
		for _, step := range script {
			if !pipelined {
				send(t, c, step[0]+"\r\n")
			}
			for want := range strings.FieldsSeq(step[1]) {
				if line, err := r.ReadString('\n'); !strings.HasPrefix(line, want) {
					t.Fatalf("%.60q (pipelined: %v): %.80q, %v; want %s", step[0], pipelined, line, err, want)
				}
			}
		}
	}
}

func TestRESPDisconnectsAClientThatDoesNotAuthenticate(t *testing.T) {
	addr, _ := serveGuardedRESP(t, 50*time.Millisecond)
	c, r := rawRESP(t, addr)
	send(t, c, "PING\r\n")
	if _, err := io.ReadAll(r); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection stays open")
	}
}

// Sending commands does not keep the place of a client that has not authenticated.
func TestRESPUnauthenticatedClientYields(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	guard := &auth.Guard{Log: slog.New(slog.DiscardHandler)}
	addr := serveLimited(t, newFake(3).kv(), RESPConfig{Auth: guard, Clients: 1, stallTimeout: time.Hour})
	first, r := rawRESP(t, addr)
	for range time.Tick(100 * time.Millisecond) { // until the deadline of first
		send(t, first, "PING\r\n")
		wantPrefixes(t, r, "-NOAUTH")
		next, reply := rawRESP(t, addr)
		_, _ = io.WriteString(next, "PING\r\n") // it may be turned away already
		if line, _ := reply.ReadString('\n'); strings.HasPrefix(line, "-NOAUTH") {
			return
		}
	}
}
