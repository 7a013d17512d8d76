package e2e

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// startLimited starts a node under the limits that a shell command sets.
func startLimited(t *testing.T, limits string, args ...string) *process {
	t.Helper()
	p := &process{t: t, name: "limited", args: append([]string{"--name", "limited", "--data-dir", t.TempDir(), "--partitions", "8"}, args...)}
	p.spawn = func(cmd *exec.Cmd) error {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", limits + ` && exec "$@"`, "sh"}, cmd.Args...)
		return cmd.Start()
	}
	p.start("--addr", freeAddr(t))
	t.Cleanup(p.kill)
	p.awaitReady()
	return p
}

// stalledClients opens n connections that send data and read nothing, until the test ends.
func stalledClients(t *testing.T, addr string, n int, data string) []net.Conn {
	t.Helper()
	var conns []net.Conn
	var writers sync.WaitGroup
	defer writers.Wait()
	b := []byte(data)
	for range n {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
		conns = append(conns, c)
		writers.Go(func() { _, _ = c.Write(b) }) // the node may hang up
	}
	return conns
}

func rawClientHello(t *testing.T) string {
	t.Helper()
	body, err := wire.EncodeHello(&wire.Hello{Versions: [2]int{wire.Version, wire.Version}})
	if err != nil {
		t.Fatal(err)
	}
	return string(wire.AppendFrame([]byte{wire.ConnClient}, &wire.Header{Kind: wire.KindHello}, body))
}

// setKeys writes n keys over a new RESP connection.
func setKeys(t *testing.T, p *process, n int, value string) error {
	c := stalledClients(t, p.resp, 1, "")[0]
	r := bufio.NewReader(c)
	for from := 0; from < n; from += 1000 {
		var b []byte
		count := min(1000, n-from)
		for i := range count {
			b = fmt.Appendf(b, "*3\r\n$3\r\nSET\r\n$32\r\n%032d\r\n$%d\r\n%s\r\n", from+i, len(value), value)
		}
		if _, err := c.Write(b); err != nil {
			return err
		}
		for range count {
			if line, _ := r.ReadString('\n'); line != "+OK\r\n" {
				return fmt.Errorf("SET: %q", line)
			}
		}
	}
	return nil
}

// More idle clients than the node may open files stop neither writes, nor probes, nor a join.
func TestIdleClientsUnderAFileLimit(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	p := startLimited(t, "ulimit -n 1024")
	stalledClients(t, p.resp, 1100, "")
	stalledClients(t, p.addr, 1100, rawClientHello(t))
	stalledClients(t, p.addr, 100, "")
	stalledClients(t, p.http, 1100, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
	probe := stalledClients(t, p.http, 1, "GET /livez HTTP/1.0\r\n\r\n")[0]
	if reply, err := io.ReadAll(probe); !strings.Contains(string(reply), "200 OK") {
		t.Errorf("/livez: %q, %v", reply, err)
	}
	until(t, "a new client replaces an idle one", func() error { return setKeys(t, p, 200, "v") })
	settle(t, p, startProcess(t, "joiner", "--join", p.addr))
	if log := p.said(); !strings.Contains(log, "open_files=1024 resp_clients=160") || strings.Contains(log, "too many open files") {
		t.Errorf("the log:\n%s", log)
	}
}

// What RESP clients hold is not available to the other listeners, and a pipeline may read more
// than fits at one time.
func TestListenersShareOneBudget(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := startLimited(t, "export GOMEMLIMIT=256MiB") // 32 MiB for requests and replies
	settle(t, p, startProcess(t, "replica", "--join", p.addr))
	value := strings.Repeat("x", 4<<20)
	if err := setKeys(t, p, 1, value); err != nil {
		t.Fatal(err)
	}
	expect := func(addr, request string, lines ...string) {
		t.Helper()
		r := bufio.NewReader(stalledClients(t, addr, 1, request)[0])
		for _, want := range lines {
			if got, err := r.ReadString('\n'); !strings.HasPrefix(got, want) {
				t.Fatalf("%.40q: got %.200q, %v; want %q", request, got, err, want)
			}
		}
	}
	get := fmt.Sprintf("GET %032d\r\n", 0)
	expect(p.resp, strings.Repeat(get, 12)+"QUIT\r\n", strings.Fields(strings.Repeat("$4194304 xxx ", 12)+"+OK")...)
	for range 8 {
		expect(p.resp, "MULTI\r\n*2\r\n$4\r\nECHO\r\n$4194304\r\n"+value+"\r\n", "+OK", "+QUEUED")
	}
	expect(p.resp, get, "-TRYAGAIN overload")
	expect(p.resp, "SET short v\r\nGET short\r\n", "+OK", "$1")
	for _, method := range []string{"DELETE", "GET"} { // a refused DELETE leaves the key
		expect(p.http, fmt.Sprintf("%s /v1/kv/default/%032d HTTP/1.0\r\n\r\n", method, 0), "HTTP/1.0 503")
	}
	request := wire.AppendFrame(nil, &wire.Header{Kind: wire.KindRequest, Op: wire.OpCommand}, []byte(value))
	c := stalledClients(t, p.addr, 1, rawClientHello(t)+string(request))[0]
	for _, want := range []wire.Code{wire.OK, wire.Overload} {
		if f, err := wire.ReadFrame(c, wire.MaxBody); err != nil || f.Code != want {
			t.Fatalf("the node port replies %v, %v; want %v", f.Code, err, want)
		}
	}
}

// A node that is to live in 512 MiB does so while hundreds of clients stall in long messages.
func TestSoakMemory(t *testing.T) {
	testenv.Soak(t, "memory")
	value, key := strings.Repeat("x", codec.MaxValue), fmt.Sprintf("%032d", 0)
	frame := func(body []byte) string {
		return string(wire.AppendFrame(nil, &wire.Header{Kind: wire.KindRequest, Op: wire.OpQuery, Service: wire.ServiceID(codec.Service)}, body))
	}
	get := frame(wire.AppendCall(nil, &wire.Call{Bucket: "default", Key: []byte(key), Body: codec.AppendQuery(nil, codec.QueryGet)}))
	set := "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8388608\r\n" + value
	for _, c := range []struct {
		name, listener string
		clients        int
		await          int // bytes that each client waits for
		data           string
	}{
		{"stalled", "gossip", 200, 1, value + value},
		{"stalled", "node", 200, 0, rawClientHello(t) + frame([]byte(value))[:len(value)]},
		{"stalled", "resp", 200, 0, set},
		{"transactions", "resp", 100, 6, "MULTI\r\n" + set + "\r\n"},
		{"unread gets", "http", 300, 1, "GET /v1/kv/default/" + key + " HTTP/1.0\r\n\r\n"},
		{"unread gets", "resp", 300, 1, "GET " + key + "\r\n"},
		{"unread pipelines", "resp", 100, 1, strings.Repeat("GET "+key+"\r\n", 16)},
		{"unread pipelines", "node", 100, 1000, rawClientHello(t) + strings.Repeat(get, 16)},
		{"keys", "resp", 60, 1, "KEYS *\r\n"},
		{"puts", "http", 300, 1, "PUT /v1/kv/default/k HTTP/1.0\r\nContent-Length: 8388608\r\n\r\n" + value},
	} {
		t.Run(c.listener+" "+c.name, func(t *testing.T) {
			gossip := freeAddr(t)
			p := startLimited(t, "export GOMEMLIMIT=512MiB", "--gossip-addr", gossip)
			err := setKeys(t, p, 1, value)
			switch {
			case c.name == "keys":
				err = setKeys(t, p, 200_000, "v")
			case c.listener == "gossip":
				c.data = gossipHeader(t, p, 20<<20) + c.data
			}
			if err != nil {
				t.Fatal(err)
			}
			addr := map[string]string{"gossip": gossip, "node": p.addr, "resp": p.resp, "http": p.http}[c.listener]
			for _, conn := range stalledClients(t, addr, c.clients, c.data) {
				_, _ = io.ReadFull(conn, make([]byte, c.await)) // the node may hang up
			}
			p.ok("kv", "put", "short", "v")
			peak := peakResidentMiB(t, p)
			if t.Logf("peak resident memory: %d MiB", peak); peak > 512 {
				t.Error("that is more than 512 MiB")
			}
		})
	}
}

// gossipHeader announces an encrypted message of size bytes to memberlist.
func gossipHeader(t *testing.T, p *process, size uint32) string {
	t.Helper()
	hello, err := wire.ReadHello(stalledClients(t, p.addr, 1, rawClientHello(t))[0], wire.MaxBody)
	if err != nil {
		t.Fatal(err)
	}
	const hasLabel, encrypted = 244, 10
	label := append([]byte{hasLabel, byte(len(hello.ClusterID))}, hello.ClusterID...)
	return string(binary.BigEndian.AppendUint32(append(label, encrypted), size))
}

// peakResidentMiB is the most memory that p has had.
func peakResidentMiB(t *testing.T, p *process) int {
	t.Helper()
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.proc.PID())) // Sscan fails then
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	kib := 0
	if _, err := fmt.Sscan(peak, &kib); err != nil {
		t.Fatalf("read VmHWM: %v", err)
	}
	return kib >> 10
}
