package operate

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A change at one node holds at another when it returns, on connections that were open before.
func TestRevocationReachesOpenConnections(t *testing.T) {
	secureStory(t, 2, func(t *testing.T, c *testcluster.Cluster) {
		ctx := t.Context()
		for _, who := range []*caller{
			addUser(t, c, "rotated", "write"), addUser(t, c, "removed", "write"), certified(t, c, "certified", "write"),
		} {
			cl, conn, events := who.client(), who.redis(), who.request("GET", "/v1/events", nil)
			c.Must(cl.Put(ctx, "default", []byte("k"), []byte("v"), client.WriteOptions{}))
			c.Must(conn.Get(ctx, "k").Err())
			if who.name == "rotated" {
				made, err := c.Node(0).Admin().RotateUser(ctx, who.name)
				c.Must(err)
				c.Must(withToken(t, c, who.name, made.Token).redis().Get(ctx, "k").Err())
			} else {
				removeUser(t, c, who.name)
			}
			if err := cl.Put(ctx, "default", []byte("k"), nil, client.WriteOptions{}); !errors.Is(err, client.ErrUnauthenticated) {
				t.Errorf("%s, Go client: %v", who.name, err)
			}
			if err := conn.Get(ctx, "k").Err(); !redis.HasErrorPrefix(err, "NOAUTH") {
				t.Errorf("%s, RESP: %v", who.name, err)
			}
			if status := who.status("GET", "/v1/kv/default/k"); status != http.StatusUnauthorized {
				t.Errorf("%s, HTTP: %d", who.name, status)
			}
			if _, err := io.ReadAll(events.Body); err != nil || events.StatusCode != http.StatusOK {
				t.Errorf("%s: the event stream (%d) did not end by itself: %v", who.name, events.StatusCode, err)
			}
		}

		reader := addUser(t, c, "reader", "read")
		c.Stop(c.Node(0))
		testcluster.Eventually(t, "a node without a leader serves its users and says that they may be stale", func() error {
			return testcluster.Mentions(reader.get("/v1/cluster/status"), "may be stale")
		})
	})
}

// Clients that keep their connections go on with a renewed certificate when the old one expires.
func TestRenewedClientCertificateIsUsed(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		dir, ctx := testenv.TempDir(t), t.Context()
		c.Must(certs.IssueClient(c.Authority(), dir, "app", "write", 6*time.Second))
		cfg, err := certs.ClientConfig(dir)
		c.Must(err)
		app := newCaller(t, c, "app", "", cfg)
		cl, pool := app.client(), redis.NewClient(&redis.Options{Addr: app.at.RESPAddr, Dialer: app.dial})
		defer pool.Close()
		use := func() error {
			return errors.Join(cl.Put(ctx, "default", []byte("k"), []byte("v"), client.WriteOptions{}), pool.Get(ctx, "k").Err())
		}
		c.Must(use())
		app.status("GET", "/v1/session")
		c.Must(certs.IssueClient(c.Authority(), dir, "app", "write", 0))
		time.Sleep(7 * time.Second)
		for _, want := range []int{http.StatusUnauthorized, http.StatusOK} { // on the old connection, then on a new one
			if status := app.status("GET", "/v1/session"); status != want {
				t.Errorf("HTTP status %d, want %d", status, want)
			}
		}
		c.Must(use())

		c.Must(certs.IssueClient(c.Authority(), dir, "successor", "write", 0))
		removeUser(t, c, "app")
		testcluster.Eventually(t, "the Go client gives up the session of a revoked certificate", func() error {
			return cl.Put(ctx, "default", []byte("k"), nil, client.WriteOptions{})
		})
	})
}

func TestRevocationEndsACoverageQuery(t *testing.T) {
	testenv.SlowUnderRace(t)
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		ctx := t.Context()
		cl := addUser(t, c, "app", "write").client()
		value := make([]byte, 1<<20)
		for i := range 64 { // more than queues and sockets hold
			c.Must(cl.Put(ctx, "b", []byte{byte(i)}, value, client.WriteOptions{}))
		}
		var remove sync.Once
		_, err := cl.Values(ctx, "b", client.CoverOptions{}, func(*client.Item) error {
			remove.Do(func() { removeUser(t, c, "app") })
			return nil
		})
		if !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("the query ended with %v", err)
		}
	})
}

func TestTheBucketCheckedIsTheOneTouched(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		who := addUser(t, c, "app", "admin", "mine", "a/b")
		c.Put("k", "theirs")
		for route, want := range map[string]int{
			"PUT /v1/kv/%6Dine/k":                             204,
			"PUT /v1/kv/a%2Fb/k":                              204,
			"PUT /v1/kv/a/b":                                  403,
			"GET /v1/kv/mine%2F..%2Fdefault/k":                403,
			"GET /v1/kv/mine/../default/k":                    400,
			"GET /v1/%6Bv/default/k":                          400,
			"GET /v1/kv/default/k?bucket=mine":                403,
			"HEAD /v1/kv/default/k":                           403,
			"GET /v1/export/0?bucket=":                        403,
			"GET /v1/export/0?bucket=mine&bucket=default":     400,
			"GET /v1/explain?key=k&bucket=&bucket=mine":       403,
			"GET /v1/explain?key=k&bucket=mine&service=other": 403,
			"PUT /v1/buckets/default%2Fmine":                  403,
			"PUT /v1/buckets/%2F":                             403,
			"PUT /v1/buckets/a%2Fb":                           400, // it has no body
		} {
			if method, path, _ := strings.Cut(route, " "); who.status(method, path) != want {
				t.Errorf("%s: %d, want %d", route, who.status(method, path), want)
			}
		}
		cl := who.client()
		var wg sync.WaitGroup
		for i := range 200 { // at once, so that requests for both buckets share frames
			wg.Go(func() {
				bucket, want := "mine", error(nil)
				if i%2 == 0 {
					bucket, want = "default", client.ErrForbidden
				}
				if err := cl.Put(t.Context(), bucket, []byte("k"), nil, client.WriteOptions{}); !errors.Is(err, want) {
					t.Errorf("put to %s: %v", bucket, err)
				}
			})
		}
		wg.Wait()
		c.WantGet("k", "theirs")
	})
}

func TestConsoleCookie(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		who, browser := addUser(t, c, "ops", "admin"), withToken(t, c, "browser", "")
		logIn := func() string {
			cookie := who.request("POST", "/v1/session", nil).Cookies()[0]
			if !cookie.Secure || !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Value == who.token {
				t.Errorf("the cookie is %v", cookie)
			}
			return cookie.Name + "=" + cookie.Value
		}
		expect := func(want int, method, path, cookie string, headers ...string) {
			t.Helper()
			if got := browser.status(method, path, append(headers, "Cookie", cookie)...); got != want {
				t.Errorf("%s %s %v: %d, want %d", method, path, headers, got, want)
			}
		}
		first, second := logIn(), logIn()
		expect(200, "GET", "/", "", "Accept", "text/html")
		expect(200, "GET", "/v1/events", first)
		expect(401, "GET", "/v1/events", first+"X")
		expect(200, "DELETE", "/v1/cluster/plan", first, "Sec-Fetch-Site", "same-origin")
		expect(403, "DELETE", "/v1/cluster/plan", first, "Sec-Fetch-Site", "same-site")
		expect(403, "DELETE", "/v1/cluster/plan", first, "Origin", "https://other.example")
		if more := browser.request("POST", "/v1/session", nil, "Cookie", first).Cookies(); len(more) > 0 {
			t.Errorf("a cookie got another: %v", more)
		}
		expect(204, "DELETE", "/v1/session", first)
		expect(401, "GET", "/v1/ring", first)
		expect(200, "POST", "/v1/users/ops/rotate", second)
		expect(401, "GET", "/v1/ring", second)
	})
}

// logBuffer collects the logs of nodes, at all levels.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) attach(s *testcluster.Spec) {
	s.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestAuditLogAndSecrets(t *testing.T) {
	var log logBuffer
	secureStory(t, 2, func(t *testing.T, c *testcluster.Cluster) {
		ops := certified(t, c, "ops", "admin")
		var made admin.UserToken
		c.Must(json.NewDecoder(ops.request("POST", "/v1/users", strings.NewReader(`{"name":"app","role":"write"}`)).Body).Decode(&made))
		app := withToken(t, c, "app", made.Token)
		ops.request("PUT", "/v1/buckets/b", strings.NewReader(`{"siblings":true}`))
		ops.request("POST", "/v1/cluster/set", strings.NewReader(`{"node":"n1","weight":2}`))
		ops.request("POST", "/v1/cluster/accept-loss", strings.NewReader(`{"id":"0123"}`))
		ops.status("DELETE", "/v1/users/"+made.Token) // a token in the place of a name
		withToken(t, c, made.Token, "app").redis()    // likewise
		ops.request("POST", "/v1/cluster/leave", strings.NewReader(`{"node":"`+made.Token+`"}`))
		app.status("DELETE", "/v1/kv/b")
		app.status("POST", "/v1/cluster/leave")
		c.Must(app.redis().FlushDB(t.Context()).Err())
		for _, want := range []string{
			`change.* listener=node remote=127.* op=join name=n2 key=\w+`,
			`change.* user=ops listener=http remote=127.* op="POST /v1/users" status=200 request=.*app.*write`,
			`change.* user=ops .* op="PUT /v1/buckets/b" status=200 request=.*siblings`,
			`change.* user=ops .* op="POST /v1/cluster/set" status=200 request=.*weight`,
			`change.* user=ops .* op="POST /v1/cluster/accept-loss" status=409 request=.*0123`,
			`change.* user=app .* op="DELETE /v1/kv/b"`,
			`change.* user=app listener=resp .* op=flushdb`,
			`refused.* user=app .* op="POST /v1/cluster/leave" err="forbidden`,
			`refused.* listener=resp .* op=auth err="unauthenticated`,
		} {
			if !regexp.MustCompile("audit: " + want).MatchString(log.String()) {
				t.Errorf("the log lacks %s", want)
			}
		}
		secret := made.Token[strings.LastIndex(made.Token, "_"):]
		if strings.Contains(log.String(), secret) {
			t.Error("the token is in the log")
		}
		for _, n := range c.Nodes() {
			c.Stop(n)
			c.Must(filepath.WalkDir(c.Dir(n), func(path string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				content, err := os.ReadFile(path)
				if bytes.Contains(content, []byte(secret)) {
					t.Errorf("the token is in %s", path)
				}
				return err
			}))
		}
	}, log.attach)
}

// lateBody calls before when the server first asks for it.
type lateBody struct {
	io.Reader
	before func()
}

func (b lateBody) Read(p []byte) (int, error) {
	b.before()
	return b.Reader.Read(p)
}

func TestRevocationEndsARequestThatHasBegun(t *testing.T) {
	secureStory(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		who := addUser(t, c, "ops", "admin")
		body := lateBody{strings.NewReader(`{"name":"another","role":"admin"}`), sync.OnceFunc(func() { removeUser(t, c, "ops") })}
		if res := who.request("POST", "/v1/users", body, "Expect", "100-continue"); res.StatusCode != http.StatusUnauthorized {
			t.Errorf("status %d", res.StatusCode)
		}
	})
}
