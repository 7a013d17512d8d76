package failures

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// One node stops and another leaves, while callers of all protocols use them and never repeat a request. Each
// request gets its right answer, so connections end only between answers.
func TestStopsAndLeavesUnderLoad(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, end := range map[string]func(*testcluster.Cluster, *node.Node){"stop": (*testcluster.Cluster).Stop, "leave": (*testcluster.Cluster).Leave} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 4, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
				other, victim := c.Node(0), c.Node(3)
				callers := map[string]caller{
					"resp":              respCaller(t, c, true, victim, other),
					"resp-reconnecting": respCaller(t, c, false, victim, other),
					"resp-other-node":   respCaller(t, c, true, other),
					"http":              httpCaller(t, c, victim, other),
					"go":                goCaller(t, c),
				}
				rounds := map[string]*atomic.Int64{}
				for name, call := range callers {
					done := new(atomic.Int64)
					rounds[name] = done
					defer repeat(t, 3*time.Millisecond, func(i int) error {
						done.Add(1)
						return call.round(fmt.Sprint(name, i%20), fmt.Sprint(i))
					})()
				}
				time.Sleep(100 * time.Millisecond)
				end(c, victim)
				for _, done := range rounds {
					done.Store(0)
				}
				time.Sleep(100 * time.Millisecond)
				for name, done := range rounds {
					if done.Load() == 0 {
						t.Errorf("%s does not go on", name)
					}
				}
			})
		})
	}
}

// A caller runs SET, GET, GETDEL or SETNX in some protocol. Reads return the value.
type caller func(verb, key, value string) (string, error)

func (call caller) round(key, value string) error {
	for _, verb := range []string{"SET", "GET", "GETDEL", "SETNX"} {
		if got, err := call(verb, key, value); err != nil || verb[0] == 'G' && got != value {
			return fmt.Errorf("%s %s: %q, error %v; want %q", verb, key, got, err, value)
		}
	}
	return nil
}

// respCaller asks the first node that accepts a connection. As pools do, it first checks whether one that it
// has kept is closed.
func respCaller(t *testing.T, c *testcluster.Cluster, keep bool, nodes ...*node.Node) caller {
	var conn net.Conn
	var resp *testcluster.RESP
	return func(verb, key, value string) (reply string, err error) {
		if conn != nil && (!keep || hungUp(conn)) {
			conn.Close()
			conn = nil
		}
		for i := 0; conn == nil; i++ {
			if i == len(nodes) {
				return "", err
			}
			if conn, err = c.Dial(t.Context(), "tcp", nodes[i].Info().RESPAddr); err == nil {
				resp = testcluster.NewRESP(t, conn)
			}
		}
		if verb[0] == 'G' {
			return resp.TryDo(verb, key)
		}
		if reply, err = resp.TryDo(verb, key, value); err == nil && reply != "OK" && reply != "1" {
			err = errors.New("not written")
		}
		return reply, err
	}
}

func hungUp(conn net.Conn) bool {
	err := conn.SetReadDeadline(time.Now().Add(time.Nanosecond))
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// httpCaller asks the first node that accepts a connection.
func httpCaller(t *testing.T, c *testcluster.Cluster, nodes ...*node.Node) caller {
	web := c.HTTP()
	return func(verb, key, value string) (answer string, err error) {
		method := map[string]string{"SET": http.MethodPut, "GET": http.MethodGet, "GETDEL": http.MethodDelete, "SETNX": http.MethodPut}[verb]
		header := map[string][]string{"SETNX": {"If-None-Match", "*"}}[verb]
		var status int
		for _, n := range nodes {
			if status, answer, err = request(t, web, method, n, "/v1/kv/default/"+key, value, header...); !errors.Is(err, system.Refused) {
				break
			}
		}
		if err == nil && status/100 != 2 {
			err = fmt.Errorf("status %d", status)
		}
		return answer, err
	}
}

func goCaller(t *testing.T, c *testcluster.Cluster) caller {
	cl := c.Client(client.Config{})
	return func(verb, key, value string) (_ string, err error) {
		var obj client.Object
		switch verb {
		case "GET":
			obj, err = cl.Get(t.Context(), bucket, []byte(key), client.ReadOptions{})
		case "GETDEL":
			obj, err = cl.Delete(t.Context(), bucket, []byte(key), client.WriteOptions{})
		default:
			err = cl.Put(t.Context(), bucket, []byte(key), []byte(value), client.WriteOptions{IfAbsent: verb == "SETNX"})
		}
		return string(obj.Value), err
	}
}

// request sends an HTTP request to n. header lists names and values.
func request(t *testing.T, web *http.Client, method string, n *node.Node, path, body string, header ...string) (status int, answer string, err error) {
	// A body of unknown length keeps net/http from repeating the request.
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.Info().HTTPAddr+path, io.NopCloser(strings.NewReader(body)))
	if err != nil {
		return 0, "", err
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := web.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}
