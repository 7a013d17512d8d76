package applications

import (
	"bufio"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

var (
	streamGrow     = typed.Command[int, bool]{Service: "log", Name: "grow"}
	streamLines    = typed.Stream[int]{Service: "log", Name: "lines"}
	streamBackward = typed.Stream[int]{Service: "log", Name: "backward"}
	streamMap      = typed.Map[int]{Name: "lines"}

	errStreamClosed = typed.NewError("closed", 403)
)

// streamKey has bytes that neither JSON nor an event's id can carry.
func streamKey(i int) string { return fmt.Sprintf("%04d \n%%\xff", i) }

// streamService keeps the lines from 1 up to its state. A negative state closes the key to readers.
func streamService() ringcore.Service {
	return typed.Service("log",
		streamGrow.By(typed.Update(func(tx *ringcore.Tx, last *int, to int) (bool, error) {
			for i := *last + 1; i <= to; i++ {
				tx.Fail(streamMap.Put(tx, streamKey(i), i))
			}
			*last = to
			return true, nil
		})),
		streamLines.By(typed.Read(func(tx *ringcore.Tx, last int, from string) (iter.Seq2[string, int], error) {
			if last < 0 {
				return nil, errStreamClosed
			}
			return streamMap.Ascend(tx, from, ""), nil
		})),
		streamBackward.By(func(tx *ringcore.Tx, from string) (iter.Seq2[string, int], error) {
			return streamMap.Descend(tx, from, ""), nil
		}))
}

// streamEvents opens an event stream. The result wants its next lines, apart from empty ones and comments.
func streamEvents(t *testing.T, c *testcluster.Cluster, at *node.Node, lastID string) (want func(lines ...string), stop func()) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at.Info().HTTPAddr+`/v1/services/log/lines/k?args={"after":"0003"}`, nil)
	c.Must(err)
	req.Header.Set("Accept", "text/event-stream")
	req.Header.Set("Last-Event-ID", lastID)
	res, err := c.HTTP().Do(req)
	c.Must(err)
	events := bufio.NewScanner(res.Body)
	return func(lines ...string) {
		t.Helper()
		for len(lines) > 0 && events.Scan() {
			line := events.Text()
			if line == "" || strings.HasPrefix(line, ":") {
				continue
			}
			if line != lines[0] {
				break
			}
			lines = lines[1:]
		}
		if len(lines) > 0 {
			t.Fatalf("the stream has %q, want %q", events.Text(), lines[0])
		}
	}, func() { c.Must(res.Body.Close()) }
}

func TestStreamMissesAndRepeatsNothing(t *testing.T) {
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{streamService()}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		caller := typed.Client(c.Client(client.Config{}))
		grow := func(to int) {
			testcluster.Eventually(t, "add lines", func() error {
				_, err := streamGrow.Do(t.Context(), caller, "k", to)
				return err
			})
		}
		next, stop := iter.Pull2(streamLines.Follow(t.Context(), caller, "k", streamKey(2)))
		defer stop()
		if _, err, _ := next(); !errors.Is(err, ringcore.ErrNotFound) {
			t.Fatalf("before the key exists: %v", err)
		}
		grow(600)
		leader := c.LeaderOf("log", "", "k")
		wantEvents, disconnect := streamEvents(t, c, c.Others(leader)[0], "")
		wantEvents("retry: 2000")
		id := func(i int) string { return fmt.Sprintf("%04d%%20%%0A%%25%%FF", i) }
		want := func(from, to int) {
			t.Helper()
			for i := from; i <= to; i++ {
				if e, err, _ := next(); e != (typed.Entry[int]{Key: streamKey(i), Value: i}) {
					t.Fatalf("got %v, want line %d: %v", e, i, err)
				}
				wantEvents(fmt.Sprint("data: ", i), "id: "+id(i))
			}
		}
		want(3, 600)
		c.Kill(leader)
		grow(602)
		want(601, 602)

		disconnect()
		wantEvents, disconnect = streamEvents(t, c, c.Node(1), id(602))
		defer disconnect()
		wantEvents("id: "+id(602), "retry: 2000")
		grow(603)
		want(603, 603)

		if res, reply := c.Request(c.Node(0), "GET", "/v1/services/log/lines/k", "", "Accept", "text/event-stream", "Last-Event-ID", "%"); res.StatusCode != 400 {
			t.Errorf("a bad position gets %d %s", res.StatusCode, reply)
		}
		for _, err := range streamBackward.Follow(t.Context(), caller, "k", "") {
			c.WantError(err, "keys must rise")
			break
		}
		grow(-1)
		wantEvents("event: problem")
		if _, err, _ := next(); !errors.Is(err, errStreamClosed) {
			t.Errorf("after the key was closed: %v", err)
		}
	})
}
