package kv

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

// rawRESP is a connection on which a test writes bytes itself.
func rawRESP(t *testing.T, addr string) (net.Conn, *bufio.Reader) {
	t.Helper()
	return rawRESPOver(t, network.OS{}, addr)
}

func rawRESPOver(t *testing.T, nw network.Network, addr string) (net.Conn, *bufio.Reader) {
	t.Helper()
	c, err := nw.Dial(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil { // for up to thousands of round trips
		t.Fatal(err)
	}
	return c, bufio.NewReader(c)
}

func send(t *testing.T, c net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(c, s); err != nil {
		t.Fatal(err)
	}
}

func wantBytes(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(r, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got[:n], err, want)
	}
}

func TestRESPInlineAndPieces(t *testing.T) {
	c, r := rawRESP(t, serveRESP(t, newFake(1)))
	send(t, c, "\r\nSET a \"x \\x41\\n\"\r\nget a\n")
	wantBytes(t, r, "+OK\r\n$4\r\nx A\n\r\n")
	// A command is answered though the next one has only begun.
	send(t, c, "PING\r\n*2\r\n$4\r\nEC")
	wantBytes(t, r, "+PONG\r\n")
	send(t, c, "HO\r\n$2\r\nh")
	send(t, c, "i\r\n*0\r\nQUIT\r\nPING\r\n")
	wantBytes(t, r, "$2\r\nhi\r\n+OK\r\n")
	if _, err := r.ReadByte(); !errors.Is(err, io.EOF) {
		t.Fatalf("after QUIT: %v", err)
	}
}

func TestRESPBreachesEndTheConnection(t *testing.T) {
	addr := serveRESP(t, newFake(1))
	for _, s := range []string{
		"*1\r\n$9223372036854775807\r\n", "*1\r\n$-5\r\n", "*99999999\r\n", "*x\r\n", "*1\r\n:5\r\n", "*1\r\n$99999999\r\n",
		"*1\r\n$4\r\nPINGxx", "GET \"a\r\n", strings.Repeat("x", resp.MaxInline+1),
	} {
		c, r := rawRESP(t, addr)
		send(t, c, "PING\r\n"+s)
		wantBytes(t, r, "+PONG\r\n-ERR Protocol error: ")
		if _, err := io.Copy(io.Discard, r); err != nil && !errors.Is(err, io.EOF) && !strings.Contains(err.Error(), "reset") {
			t.Errorf("%.20q: the connection goes on: %v", s, err)
		}
	}
}

// A web page can have a browser send a request here. Its body may hold commands.
func TestRESPEndsWithHTTP(t *testing.T) {
	addr := serveRESP(t, newFake(1))
	c, r := rawRESP(t, addr)
	send(t, c, "SET k v\r\n")
	wantBytes(t, r, "+OK\r\n")
	for _, first := range []string{"POST / HTTP/1.1", "GET / HTTP/1.1\r\nHost: 127.0.0.1:7403"} {
		page, answers := rawRESP(t, addr)
		send(t, page, first+"\r\n\r\nFLUSHALL\r\n")
		if b, _ := io.ReadAll(answers); bytes.Contains(b, []byte("+OK")) {
			t.Errorf("%s: %q", first, b)
		}
	}
	send(t, c, "GET k\r\n")
	wantBytes(t, r, "$1\r\nv\r\n")
}

// What a client asks for at once does not have to fit into memory.
func TestRESPBoundsAnswers(t *testing.T) {
	testenv.Long(t)
	c, r := rawRESP(t, serveRESP(t, newFake(1)))
	value := strings.Repeat("x", 1<<20)
	send(t, c, fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n", len(value), value))
	wantBytes(t, r, "+OK\r\n")
	send(t, c, "MGET"+strings.Repeat(" k", 100)+"\r\n")
	wantBytes(t, r, "-ERR too_large: the values have more than 67108864 bytes")
	if _, err := r.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	send(t, c, strings.Repeat("GET k\r\n", 100))
	for range 100 {
		wantBytes(t, r, fmt.Sprintf("$%d\r\n%s\r\n", len(value), value))
	}
}

// Commands of a pipeline run at once and are answered in order; those on one key
// run one after another.
func TestRESPPipeline(t *testing.T) {
	for _, c := range []struct {
		what, command, answer string // command's %d is a number
		siblings              bool
		together              int // of 64, those that the cluster gets at a time
	}{
		{"GETs", "GET wide%d", "$-1", false, 64},
		{"SETs", "SET wide%d x", "+OK", false, 64},
		{"SETs for a while", "SET wide%d x EX 9", "+OK", false, 64},
		{"SETs in the place of siblings", "SET wide%d x", "+OK", true, 0},
		{"SETs with conditions", "SET wide%d x NX", "+OK", false, 0},
		{"SETs that are wrong", "SET wide%[1]d x FOR %[1]d", "-ERR syntax error", false, 0},
	} {
		t.Run(c.what, func(t *testing.T) {
			f := newFake(1)
			f.keeps = c.siblings
			testWide(t, f, c.command, c.answer, !strings.HasPrefix(c.answer, "-"))
			if f.together != c.together {
				t.Errorf("%d at a time, want %d", f.together, c.together)
			}
		})
	}
	f := newFake(1)
	c, r := rawRESP(t, serveRESP(t, f))
	var in, out strings.Builder
	for i := range 50 {
		fmt.Fprintf(&in, "SET k %d\r\nGET k\r\nGET k\r\nSET k%d x\r\n", i, i)
		fmt.Fprintf(&out, "+OK\r\n$%d\r\n%d\r\n$%d\r\n%d\r\n+OK\r\n", len(fmt.Sprint(i)), i, len(fmt.Sprint(i)), i)
	}
	send(t, c, in.String()+"DBSIZE\r\nFLUSHALL\r\nDBSIZE\r\n")
	wantBytes(t, r, out.String()+":51\r\n+OK\r\n:0\r\n")
}

// In an exact bucket, all reads of one key go to the cluster together, as GETs do.
func TestRESPPipelineOfReads(t *testing.T) {
	for command, answer := range map[string]string{"HGET wide%d f": "$-1", "HGETALL wide%d": "*0", "EXISTS wide%d": ":0", "TTL wide%d": ":-2"} {
		t.Run(command, func(t *testing.T) {
			f := newExactFake()
			if testWide(t, f, command, answer, true); f.together != 64 {
				t.Errorf("%d at a time", f.together)
			}
		})
	}
}

// testWide sends 64 times command, each on a key of its own, and wants answer to each. If any
// reaches the cluster, all must be there before one is answered.
func testWide(t *testing.T, f *fakeCluster, command, answer string, reaches bool) {
	t.Helper()
	const width = 64
	var mu sync.Mutex
	under := map[string]bool{}
	together := make(chan struct{}) // closed when the whole pipeline is under way
	f.before = func(ctx context.Context, call *wire.Call) {
		mu.Lock()
		if !under[string(call.Key)] {
			if under[string(call.Key)] = true; len(under) == width {
				close(together)
			}
		}
		mu.Unlock()
		select {
		case <-together:
		case <-ctx.Done():
		}
	}
	c, r := rawRESP(t, serveRESP(t, f))
	var in strings.Builder
	for i := range width {
		fmt.Fprintf(&in, command+"\r\n", i)
	}
	send(t, c, in.String())
	wantBytes(t, r, strings.Repeat(answer+"\r\n", width))
	if reached := len(under) == width; reached != reaches {
		t.Errorf("%d of %d at once", len(under), width)
	}
}

// The keys of one command are asked for several at a time, and no more than that.
func TestRESPFansOutWithinBounds(t *testing.T) {
	f := newFake(1)
	var mu sync.Mutex
	under, most := 0, 0
	full := make(chan struct{}) // closed when as many as allowed are under way
	f.before = func(ctx context.Context, _ *wire.Call) {
		mu.Lock()
		if under++; under > most {
			if most = under; most == resp.FanOut {
				close(full)
			}
		}
		mu.Unlock()
		select {
		case <-full:
		case <-ctx.Done():
		}
		mu.Lock()
		under--
		mu.Unlock()
	}
	c, r := rawRESP(t, serveRESP(t, f))
	send(t, c, "MGET"+strings.Repeat(" a b c d e", 2*resp.FanOut)+"\r\n") // of several partitions
	wantBytes(t, r, fmt.Sprintf("*%d\r\n", 10*resp.FanOut)+strings.Repeat("$-1\r\n", 10*resp.FanOut))
	if most != resp.FanOut {
		t.Fatalf("%d at once, want %d", most, resp.FanOut)
	}
}

// Pipelines that wait for a slow partition leave room for who asks for one key elsewhere.
func TestRESPLeavesRoomForOthers(t *testing.T) {
	f := newFake(1)
	var mu sync.Mutex
	waiting := 0
	many, release := make(chan struct{}), make(chan struct{}) // closed when as many wait as may, and when they are answered
	f.before = func(ctx context.Context, call *wire.Call) {
		if !bytes.HasPrefix(call.Key, []byte("slow")) {
			return
		}
		mu.Lock()
		if waiting++; waiting == resp.MaxInFlight*3/4 {
			close(many)
		}
		mu.Unlock()
		select {
		case <-release:
		case <-ctx.Done():
		}
	}
	addr := serveRESP(t, f)
	var slow []*bufio.Reader
	for i := range resp.MaxInFlight/resp.MaxBatch + 1 {
		c, r := rawRESP(t, addr)
		var in strings.Builder
		for j := range resp.MaxBatch {
			fmt.Fprintf(&in, "SET slow%d-%d x\r\n", i, j)
		}
		send(t, c, in.String())
		slow = append(slow, r)
	}
	<-many
	c, r := rawRESP(t, addr)
	send(t, c, "SET quick x\r\n")
	wantBytes(t, r, "+OK\r\n")
	close(release)
	for _, r := range slow {
		wantBytes(t, r, strings.Repeat("+OK\r\n", resp.MaxBatch))
	}
}

func TestRESPTurnsAwayTooManyClients(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- ServeRESP(ctx, ln, newFake(1).kv(), RESPConfig{Clients: 1}) }()
	a, ra := rawRESP(t, ln.Addr().String())
	send(t, a, "PING\r\n")
	wantBytes(t, ra, "+PONG\r\n")
	_, rb := rawRESP(t, ln.Addr().String())
	wantBytes(t, rb, "-ERR max number of clients reached\r\n")
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, err := ra.ReadByte(); err == nil {
		t.Fatal("the connection outlives the server")
	}
}

func TestRESPReportsAListenerThatFails(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = ln.Close()
	if err := ServeRESP(t.Context(), ln, newFake(1).kv(), RESPConfig{}); !errors.Is(err, net.ErrClosed) {
		t.Fatalf("serve on a closed listener: %v", err)
	}
}
