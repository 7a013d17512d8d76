package operate

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

type order struct {
	Pay  amount `json:"pay"`
	Pair [2]int `json:"pair"`
	Any  any    `json:"any"`
}

type page struct{ Words [1 << 17]int64 }

var (
	lookUp = typed.Command[string, nothing]{Service: "door", Name: "look"}
	weigh  = typed.Query[[]page, int]{Service: "door", Name: "weigh"}
	pad    = typed.Command[int, string]{Service: "door", Name: "pad"}

	withDoor = testcluster.Services(testcluster.Service("door", 0, typed.Methods{
		typed.Query[order, order]{Service: "door", Name: "order"}.By(func(_ *ringcore.Tx, o order) (order, error) { return o, nil }),
		typed.Query[map[string]string, int]{Service: "door", Name: "count"}.By(func(_ *ringcore.Tx, m map[string]string) (int, error) { return len(m), nil }),
		typed.Query[string, string]{Service: "door", Name: "echo"}.By(func(_ *ringcore.Tx, text string) (string, error) { return text, nil }),
		weigh.By(func(_ *ringcore.Tx, pages []page) (int, error) { return len(pages), nil }),
		lookUp.By(func(_ *ringcore.Tx, name string) (nothing, error) {
			return nothing{}, fmt.Errorf("%s is not in the catalogue", name)
		}),
		pad.By(func(tx *ringcore.Tx, n int) (string, error) {
			tx.Put(tx.Key(), nil)
			return strings.Repeat("x", n), nil
		}),
	}))
)

func TestArgumentsMeanWhatTheySay(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST door/count/k", `{"path":"a","PATH":"b"}`, 200, "2")
		wantAnswer(t, c, "POST door/order/k", `{"pay":{"n":1,"N":999}}`, 400, "twice")
		wantAnswer(t, c, "POST door/order/k", `{"pay":{"n":null}}`, 400, "null")
		wantAnswer(t, c, "POST door/order/k", `{"pair":[1,2,3]}`, 400, "must have 2")
		wantAnswer(t, c, "POST door/order/k", `{"any":9007199254740993}`, 400, "9007199254740992")
	}, withDoor)
}

func TestArgumentsAreWeighedBeforeTheyAreDecoded(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		gigabyte := "[" + strings.Repeat("{},", 1023) + "{}]"
		wantAnswer(t, c, "POST door/weigh/k", "[{}]", 200, "1")
		wantAnswer(t, c, "POST door/weigh/k", gigabyte, 413, "send fewer items")
		wantAnswer(t, c, "GET door/weigh/k", gigabyte, 413, "send fewer items", "Accept", "text/event-stream")
		call, err := typed.Query[json.RawMessage, int]{Name: weigh.Name}.Call("k", json.RawMessage(gigabyte))
		c.Must(err)
		_, err = c.Node(0).Query(t.Context(), "door", call)
		c.WantError(err, "too_large", "send fewer items")
	}, withDoor)
}

func TestCallersTextIsNoErrorCode(t *testing.T) {
	story(t, 1, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST door/look/k", `"ok (404): x"`, 500, `"code":"service_error"`)
		wantAnswer(t, c, "GET /metrics", "", 200, `ringcore_method_calls_total{code="service_error",kind="command",method="look"`)
		if _, err := lookUp.Do(t.Context(), c.Node(0), "k", "overdrawn (409): x"); errors.Is(err, errOverdrawn) {
			t.Errorf("%v is taken for the declared error", err)
		}
	}, withDoor)
}

func TestLongCallsBetweenNodes(t *testing.T) {
	story(t, 2, node.Config{WithoutKV: true}, func(t *testing.T, c *testcluster.Cluster) {
		html := `"` + strings.Repeat("<", 1600<<10) + `"` // over 9 MiB when it is escaped
		door := c.Others(c.LeaderOf("door", "", "k"))[0]
		if res, got := c.Request(door, "POST", "/v1/services/door/echo/k", html); got != html+"\n" {
			t.Errorf("%d %.200s", res.StatusCode, got)
		}
		if _, err := pad.Do(t.Context(), typed.Client(c.Client(client.Config{})), "k", 9<<20); !errors.Is(err, ringcore.ErrMaybe) {
			t.Errorf("a command has run, and its reply fits no frame: %v", err)
		}
	}, withDoor)
}

// An EventSource gives up for good at any status but 200.
func TestStreamsBeginWhileTheClusterIsAway(t *testing.T) {
	story(t, 2, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		wantAnswer(t, c, "POST bank/deposit/ann", `{"n":1}`, 200, "")
		door, other := c.Node(0), c.Node(1)
		c.Kill(other)
		time.Sleep(5 * time.Second)
		wantAnswer(t, c, "GET /v1/watch", "", 503, `"status":503`)
		wantAnswer(t, c, "GET /v1/watch", "", 200, "event: problem", "Accept", "text/event-stream")

		lines := openStream(t, c, c.HTTP(), "http://"+door.Info().HTTPAddr+"/v1/services/bank/balance/ann")
		awaitLine(t, lines, "event: problem")
		c.Restart(other)
		awaitLine(t, lines, `data: {"n":1}`)
	}, withBank)
}

// Browsers open six connections to a host. With HTTP/2 they need one.
func TestStreamsShareAConnection(t *testing.T) {
	story(t, 1, node.Config{Storage: "memory"}, func(t *testing.T, c *testcluster.Cluster) {
		transport := &http.Transport{DialContext: c.Dial, TLSClientConfig: c.TLS().Clone(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1}
		defer transport.CloseIdleConnections()
		browser := &http.Client{Transport: transport}
		base := "https://" + c.Node(0).Info().HTTPAddr + "/v1/services/bank/"
		add := func() {
			res, err := browser.Post(base+"deposit/ann", "application/json", strings.NewReader(`{"n":404}`))
			c.Must(err)
			defer res.Body.Close()
			if reply, _ := io.ReadAll(res.Body); res.StatusCode != 200 || res.ProtoMajor != 2 {
				t.Fatalf("%s %s %s", res.Proto, res.Status, reply)
			}
		}
		add()
		var streams []*bufio.Scanner
		for range 7 {
			streams = append(streams, openStream(t, c, browser, base+"balance/ann"))
		}
		time.Sleep(70 * time.Second) // longer than the deadlines of a request
		add()
		for _, lines := range streams {
			awaitLine(t, lines, `data: {"n":808}`)
		}
		c.Stop(c.Node(0)) // open streams do not hold it up
	}, withBank, testcluster.Secure)
}

// openStream asks for an event stream, as an EventSource does.
func openStream(t *testing.T, c *testcluster.Cluster, by *http.Client, url string) *bufio.Scanner {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	c.Must(err)
	req.Header.Set("Accept", "text/event-stream")
	res, err := by.Do(req)
	c.Must(err)
	t.Cleanup(func() { res.Body.Close() })
	if res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", url, res.Status)
	}
	return bufio.NewScanner(res.Body)
}

func awaitLine(t *testing.T, lines *bufio.Scanner, want string) {
	t.Helper()
	for lines.Scan() {
		if lines.Text() == want {
			return
		}
	}
	t.Fatalf("the stream ended before %q: %v", want, lines.Err())
}
