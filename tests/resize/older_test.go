package resize

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// openOlder begins a watch as release 30fa2c8 does with a ring of q partitions. It returns the id of one feed.
func openOlder(t *testing.T, cl *client.Client, q int) (id uint64, err error) {
	var asked sync.WaitGroup
	errs, known := make([]error, q), map[ring.Partition]bool{}
	for i := int64(0); len(known) < q; i++ {
		key := strconv.AppendInt(nil, i, 36)
		if p := ring.Locate(ring.HashKey("b", key), q); !known[p] {
			known[p] = true
			asked.Go(func() {
				var reply []byte
				reply, errs[p] = cl.Command(t.Context(), codec.Service, client.Call{Bucket: "b", Key: key, Body: []byte{byte(codec.OpFeed)}})
				if page, _ := codec.ParseFeedPage(reply); i == 0 {
					id = page.ID
				}
			})
		}
	}
	asked.Wait()
	return id, errors.Join(errs...)
}

// An older watcher that knows too few partitions cannot begin, however late its requests are. Others begin at once.
func TestOlderWatcherIsToldOfAResize(t *testing.T) {
	t.Parallel()
	simulate(t, 1, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, h *hooks) {
		parked, late, current := c.Client(client.Config{}), c.Client(client.Config{}), c.Client(client.Config{})
		var before uint64
		for _, cl := range []*client.Client{parked, late, current} {
			id, err := openOlder(t, cl, 8)
			c.Must(err)
			before = id
		}
		inThePause := make(chan error, 1)
		h.once(wire.ResizePaused, anyNode, func(*node.Node) error {
			go func() { _, err := openOlder(t, parked, 8); inThePause <- err }()
			time.Sleep(50 * time.Millisecond)
			return nil
		})
		c.BeginResize(16)
		if err := <-inThePause; !errors.Is(err, client.ErrPositionGone) {
			t.Errorf("in the pause: %v, want position_gone", err)
		}
		for _, cl := range []*client.Client{late, current} { // they learn the ring
			c.Must(cl.Put(t.Context(), "b", []byte("k"), nil, client.WriteOptions{}))
		}
		time.Sleep(100 * time.Millisecond)
		for name, cl := range map[string]*client.Client{"a new client": c.Client(client.Config{}), "one from before": current} {
			if id, err := openOlder(t, cl, 16); err != nil || id == before {
				t.Errorf("%s: the feed's id was %d and is %d: %v", name, before, id, err)
			}
		}
		time.Sleep(3 * time.Second)
		if _, err := openOlder(t, late, 8); !errors.Is(err, client.ErrPositionGone) {
			t.Errorf("with the old partitions and the new epoch: %v, want position_gone", err)
		}
	})
}

// Older commands do not say how many partitions they count. One that began before the switch is refused, and one that
// begins afterwards is not.
func TestOlderBackupAndExport(t *testing.T) {
	t.Parallel()
	simulate(t, 1, node.Config{Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, _ *hooks) {
		command := func() *http.Client {
			transport := &http.Transport{DialContext: c.Dial}
			t.Cleanup(transport.CloseIdleConnections)
			return &http.Client{Transport: transport}
		}
		want := func(by *http.Client, method, path string, status int) {
			t.Helper()
			req, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.Node(0).Info().HTTPAddr+path, nil)
			c.Must(err)
			res, err := by.Do(req)
			c.Must(err)
			body, err := io.ReadAll(res.Body)
			if c.Must(errors.Join(err, res.Body.Close())); res.StatusCode != status {
				t.Fatalf("%s: %s %s, want %d", path, res.Status, body, status)
			}
		}
		wantParts := func(by *http.Client, status int) {
			t.Helper()
			for p := range 8 { // some are empty
				want(by, http.MethodPost, fmt.Sprint("/v1/backup/kv/", p), status)
				want(by, http.MethodGet, fmt.Sprint("/v1/export/", p), status)
			}
		}
		c.Fill(8, "v")
		across, after, conflict := command(), command(), wire.Conflict.HTTPStatus()
		want(across, http.MethodGet, "/v1/backup", http.StatusOK)
		wantParts(across, http.StatusOK)
		c.Resize(16)
		wantParts(command(), conflict) // its next connection
		want(after, http.MethodGet, "/v1/backup", http.StatusOK)
		wantParts(after, http.StatusOK)
		wantParts(command(), http.StatusOK)
		wantParts(across, conflict)
		for p := range 8 {
			want(after, http.MethodPost, fmt.Sprint("/v1/backup/kv/", p, "?of=8"), conflict)
		}
	})
}
