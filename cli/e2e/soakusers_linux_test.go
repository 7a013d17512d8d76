package e2e

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

const (
	forumPath = "/v1/services/forum/"
	formType  = "application/x-www-form-urlencoded"
)

// crowd makes a bounded load on a forum, until its context ends.
type crowd struct {
	t            *testing.T
	ctx          context.Context
	http1, http2 string // addresses
	multiplexed  int    // connections of HTTP/2
	running      sync.WaitGroup
}

func loginHead(length int) string {
	return fmt.Sprintf("POST /login HTTP/1.1\r\nHost: forum\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", formType, length)
}

var crowdCases = []struct {
	name  string
	files int
	begin func(*crowd)
}{
	{"logins without a body", 1024, func(c *crowd) { c.send(c.http1, 140, []byte(loginHead(100))) }},
	{"stalled calls", 16384, func(c *crowd) { c.send(c.http2, c.multiplexed, stalledUploads(forumPath+"fill/eve")) }},
	{"stalled logins", 16384, func(c *crowd) { c.send(c.http2, c.multiplexed, stalledUploads("/login")) }},
	{"long logins", 16384, func(c *crowd) { c.send(c.http1, 100, []byte(loginHead(8<<20)+strings.Repeat("x", 7<<20))) }},
	{"long heads", 16384, func(c *crowd) {
		c.send(c.http1, 3000, []byte("GET / HTTP/1.1\r\n"+strings.Repeat("Cookie: "+strings.Repeat("x", 1000)+"\r\n", 60)))
	}},
	{"long reads", 16384, func(c *crowd) {
		c.want("eve", "POST", forumPath+"fill/eve", "7000000")
		reads := doorLoad{clients: 40, method: "GET", path: forumPath + "read/eve", headers: []string{"User", "eve"}}
		c.running.Go(func() { c.t.Logf("eve's statuses: %v", runLoads(c.ctx, "http://"+c.http1, []doorLoad{reads})) })
	}},
	{"refused streams", 1024, func(c *crowd) {
		c.send(c.http1, 28, []byte("GET "+forumPath+"read/ann HTTP/1.1\r\nHost: forum\r\nUser: eve\r\nAccept: text/event-stream\r\n\r\n"))
	}},
}

// Under GOMEMLIMIT=512MiB, in each of the crowdCases, each request of ann is served, and the node stays under 640 MiB.
func TestSoakEndUsers(t *testing.T) {
	testenv.Soak(t, "end-users")
	for _, way := range []struct {
		name, buffering string
		multiplexed     int
	}{
		{"direct", "", 158},
		{"nginx", "on", 158},
		{"unbuffered", "off", 20}, // each upload takes one of nginx's files; these are more than the node admits
	} {
		for _, tc := range crowdCases {
			t.Run(way.name+"/"+tc.name, func(t *testing.T) {
				listen := freeAddr(t)
				limits := fmt.Sprintf(`ulimit -n %d && unset GOGC && export GOMEMLIMIT=512MiB && shift && set -- forum "$@"`, tc.files)
				node := startLimited(t, limits, "--listen", listen)
				ctx, cancel := context.WithCancel(t.Context())
				c := &crowd{t: t, ctx: ctx, http1: listen, http2: listen, multiplexed: way.multiplexed}
				defer c.running.Wait()
				defer cancel()
				if way.buffering != "" {
					c.http1, c.http2 = startNginx(t, listen, way.buffering)
				}
				c.visit()
				tc.begin(c)
				visits, slowest := c.visitFor(testenv.Length(t, 15*time.Second))
				peak := peakResidentMiB(t, node)
				t.Logf("peak resident memory: %d MiB; %d visits of ann, the slowest in %v", peak, visits, slowest.Round(time.Millisecond))
				if peak > 640 {
					t.Error("that is more than 640 MiB")
				}
				if way.buffering == "" && tc.name != "long reads" { // those may all fit
					wantLimitShown(t, node)
				}
			})
		}
	}
}

func wantLimitShown(t *testing.T, node *process) {
	res, err := http.Get("http://" + node.http + "/v1/cluster/status")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	status, _ := io.ReadAll(res.Body)
	if !strings.Contains(string(status), "HTTP limit") || !strings.Contains(node.said(), "http limit reached") {
		t.Error("status or log do not say that a limit was reached")
	}
}

// visitFor has ann visit four times a second.
func (c *crowd) visitFor(length time.Duration) (visits int, slowest time.Duration) {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(length); time.Now().Before(end); visits++ {
		<-tick.C
		began := time.Now()
		c.visit()
		slowest = max(slowest, time.Since(began))
	}
	return visits, slowest
}

// visit has ann log in, write, read and follow.
func (c *crowd) visit() {
	c.want("", "POST", "/login", "name=ann", "Content-Type", formType)
	c.want("ann", "POST", forumPath+"fill/ann", "20000")
	c.want("ann", "GET", forumPath+"read/ann", "")
	c.want("ann", "GET", forumPath+"read/ann", "", "Accept", "text/event-stream")
}

// want makes a request on a new connection. It must succeed at the first try.
func (c *crowd) want(user, method, path, body string, headers ...string) {
	r, _ := http.NewRequestWithContext(c.ctx, method, "http://"+c.http1+path, strings.NewReader(body))
	for pair := range slices.Chunk(append(headers, "User", user), 2) {
		r.Header.Set(pair[0], pair[1])
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	res, err := client.Do(r)
	if err != nil {
		c.t.Error(err)
		return
	}
	defer res.Body.Close()
	got, err := io.ReadAll(io.LimitReader(res.Body, 20000))
	if err != nil || res.StatusCode != http.StatusOK || strings.Contains(string(got), "problem") {
		c.t.Errorf("%s %s %v: %d %.200s %v", method, path, headers, res.StatusCode, got, err)
	}
}

// send opens connections that send some bytes, and then only read.
func (c *crowd) send(addr string, connections int, b []byte) {
	for range connections {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			c.t.Fatal(err)
		}
		context.AfterFunc(c.ctx, func() { conn.Close() })
		c.running.Go(func() { conn.Write(b) })
		c.running.Go(func() { io.Copy(io.Discard, conn) })
	}
}

// stalledUploads is a connection of HTTP/2 on which eve begins 240 posts, and sends one byte of each.
func stalledUploads(path string) []byte {
	const data, headers, settings, ack, endHeaders = 0, 1, 4, 1, 4
	b := []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	frame := func(kind, flags byte, stream int, payload []byte) {
		b = append(b, 0, byte(len(payload)>>8), byte(len(payload)), kind, flags)
		b = append(binary.BigEndian.AppendUint32(b, uint32(stream)), payload...)
	}
	var head []byte
	for field := range slices.Chunk([]string{
		":method", "POST", ":scheme", "http", ":authority", "forum", ":path", path, "user", "eve", "content-type", formType, "content-length", "4000",
	}, 2) {
		head = fmt.Appendf(head, "\x00%c%s%c%s", len(field[0]), field[0], len(field[1]), field[1])
	}
	frame(settings, 0, 0, nil)
	frame(settings, ack, 0, nil)
	for i := range 240 {
		frame(headers, endHeaders, 2*i+1, head)
		frame(data, 0, 2*i+1, []byte(" "))
	}
	return b
}

const nginxConfig = `
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 16000; }
http {
	access_log off;
	client_body_temp_path body;
	proxy_temp_path proxy;
	fastcgi_temp_path fastcgi;
	uwsgi_temp_path uwsgi;
	scgi_temp_path scgi;
	upstream node { server %s; keepalive 16; }
	server {
		listen %s backlog=4096;
		listen %s http2;
		http2_max_concurrent_streams 250;
		client_max_body_size 8m;
		location / {
			proxy_pass http://node;
			proxy_http_version 1.1;
			proxy_set_header Connection "";
			proxy_request_buffering %s;
		}
	}
}
`

// startNginx starts a proxy that reuses its connections to upstream, and returns its addresses.
func startNginx(t *testing.T, upstream, buffering string) (http1, http2 string) {
	dir := t.TempDir()
	http1, http2 = freeAddr(t), freeAddr(t)
	config := filepath.Join(dir, "nginx.conf")
	written := os.WriteFile(config, fmt.Appendf(nil, nginxConfig, upstream, http1, http2, buffering), 0o600)
	nginx := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -n 16384 && exec nginx -p "$0" -e error.log -c "$1"`, dir, config)
	if err := cmp.Or(written, nginx.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nginx.Wait() })
	until(t, "nginx listens", func() error {
		conn, err := net.Dial("tcp", http1)
		if err != nil {
			said, _ := os.ReadFile(filepath.Join(dir, "error.log"))
			return fmt.Errorf("%w: %s", err, said)
		}
		return conn.Close()
	})
	return http1, http2
}
