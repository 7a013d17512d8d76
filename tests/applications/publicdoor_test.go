package applications

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// publicDoor is a program's own server with a node's PublicHandler, and one HTTP/2 connection to it.
type publicDoor struct {
	t         *testing.T
	c         *testcluster.Cluster
	server    *http.Server
	url       string
	transport *http.Transport
}

// publicUser believes the cookie "user". Some names stand for failures.
func publicUser(r *http.Request) (string, error) {
	_ = r.FormValue("token") // must leave the arguments alone
	cookie, err := r.Cookie("user")
	if err != nil {
		return "", nil
	}
	return cookie.Value, map[string]error{
		"expired": errors.New("the session has expired"),
		"unknown": ringcore.ErrNotFound,
		"banned":  ringcore.ErrForbidden,
		"outage":  ringcore.ErrUnavailable,
		"hasty":   typed.NewError("slow_down", 429),
	}[cookie.Value]
}

func openPublicDoor(t *testing.T, c *testcluster.Cluster, n *node.Node) *publicDoor {
	ln, err := c.Network().Listen(t.Context(), c.ClientMachine().Addr(0))
	c.Must(err)
	var http2 http.Protocols
	http2.SetUnencryptedHTTP2(true)
	both := http2
	both.SetHTTP1(true)
	d := &publicDoor{
		t: t, c: c, url: "http://" + ln.Addr().String(),
		server:    &http.Server{Handler: n.PublicHandler(publicUser), Protocols: &both},
		transport: &http.Transport{DialContext: c.Dial, Protocols: &http2},
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = d.server.Serve(ln) })
	t.Cleanup(func() {
		d.transport.CloseIdleConnections()
		_ = d.server.Close()
		serving.Wait()
	})
	return d
}

// send makes a request such as "GET diary/read/k" or "GET /metrics". headers are name, value, ...
func (d *publicDoor) send(user, request, body string, headers ...string) *http.Response {
	d.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		path = "/v1/services/" + path
	}
	r, err := http.NewRequestWithContext(d.t.Context(), method, d.url+path, strings.NewReader(body))
	d.c.Must(err)
	r.Header.Set("Cookie", "user="+user)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl does
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	res, err := d.transport.RoundTrip(r)
	d.c.Must(err)
	return res
}

// want checks the status of an answer, and that it contains text. It returns the answer.
func (d *publicDoor) want(user, request, body string, status int, text string, headers ...string) string {
	d.t.Helper()
	res := d.send(user, request, body, headers...)
	got, err := io.ReadAll(res.Body)
	d.c.Must(errors.Join(err, res.Body.Close()))
	if res.StatusCode != status || !strings.Contains(string(got), text) {
		d.t.Errorf("%.20s: %s %q: %d %.300s, want %d with %s", user, request, body, res.StatusCode, got, status, text)
	}
	return string(got)
}

// publicStream is the events of a followed query.
type publicStream struct {
	t     *testing.T
	lines *bufio.Scanner
}

const publicStreamEnd = "the end of the stream"

func (d *publicDoor) follow(user, path string, headers ...string) publicStream {
	res := d.send(user, "GET "+path, "", append(headers, "Accept", "text/event-stream")...)
	d.t.Cleanup(func() { _ = res.Body.Close() })
	return publicStream{d.t, bufio.NewScanner(res.Body)}
}

func (s publicStream) next() string {
	for s.lines.Scan() {
		if data, ok := strings.CutPrefix(s.lines.Text(), "data: "); ok {
			return data
		}
	}
	if err := s.lines.Err(); err != nil {
		return err.Error()
	}
	return publicStreamEnd
}

func (s publicStream) want(text string) {
	s.t.Helper()
	if got := s.next(); !strings.Contains(got, text) {
		s.t.Fatalf("the next event is %s, want %s", got, text)
	}
}
