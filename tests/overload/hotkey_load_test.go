package overload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The commands of these services take as long as their argument says.
var (
	deskWork   = typed.Command[time.Duration, int]{Service: "desk", Name: "work", Public: true}
	deskPass   = typed.Command[string, int]{Service: "desk", Name: "pass"}  // sends a message to that key
	deskStore  = typed.Command[string, int]{Service: "desk", Name: "store"} // writes that text
	deskBeside = typed.Command[time.Duration, int]{Service: "beside", Name: "work"}
)

const deskTime = 50 * time.Millisecond

func onDeskWork(_ *ringcore.Tx, count *int, d time.Duration) (int, error) {
	time.Sleep(d)
	*count++
	return *count, nil
}

// mergingDesk and blindDesk are the two kinds of service without a leader.
type (
	mergingDesk struct{ testcluster.Set }
	blindDesk   struct{}
)

func (mergingDesk) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	return blindDesk{}.Command(tx, cmd)
}

func (blindDesk) Blind([]byte) bool { return true }

func (blindDesk) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	takes, err := time.ParseDuration(string(cmd))
	time.Sleep(takes)
	tx.Put(tx.Key(), []byte("x"))
	return nil, err
}

// desks is a cluster with those services.
type desks struct {
	*testcluster.Cluster
	t       *testing.T
	keys    []string // of one partition
	timeout time.Duration
	calls   sync.WaitGroup
	stores  atomic.Int32 // runs of deskStore
}

// newDesks is for a cluster with other services.
func newDesks(t *testing.T, c *testcluster.Cluster) *desks {
	d := &desks{Cluster: c, t: t, timeout: 5 * time.Second}
	d.keys = d.keysOf(0, 300)
	return d
}

// keysOf returns n keys of a partition.
func (d *desks) keysOf(p ringcore.Partition, n int) (keys []string) {
	for i := 0; len(keys) < n; i++ {
		if key := testcluster.Key(i); d.Node(0).Locate("", []byte(key)) == p {
			keys = append(keys, key)
		}
	}
	return keys
}

func withDesks(t *testing.T, story func(t *testing.T, d *desks)) { withDesksOn(t, 3, story) }

func withDesksOn(t *testing.T, nodes int, story func(t *testing.T, d *desks)) {
	pass := func(tx *ringcore.Tx, to string) (int, error) { return 0, deskWork.Send(tx, to, 0) }
	d := &desks{timeout: 5 * time.Second}
	store := func(tx *ringcore.Tx, text string) (int, error) {
		tx.Put(tx.Key(), []byte(text))
		return int(d.stores.Add(1)), nil
	}
	services := testcluster.Services(
		typed.Service("desk", deskWork.By(typed.Update(onDeskWork)), deskPass.By(pass), deskStore.By(store)),
		typed.Service("beside", deskBeside.By(typed.Update(onDeskWork))),
		testcluster.Service("leaderless", 3, mergingDesk{}),
		testcluster.Service("blind", 3, blindDesk{}),
	)
	testcluster.Simulate(t, nodes, node.Config{WithoutKV: true, Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		d.Cluster, d.t = c, t
		d.keys = d.keysOf(0, 300)
		c.Must(deskDoorOf(c.Node(min(1, nodes-1)))(t.Context(), "", d.keys[0], 0))
		story(t, d)
	}, services)
}

// deskDoor is a way to call a desk. Only the public one knows users.
type deskDoor func(ctx context.Context, user, key string, takes time.Duration) error

func deskDoorOf(c typed.Caller) deskDoor {
	return func(ctx context.Context, _, key string, takes time.Duration) error {
		_, err := deskWork.Do(ctx, c, key, takes)
		return err
	}
}

func (d *desks) inProcess() deskDoor { return deskDoorOf(d.Node(1)) }
func (d *desks) atLeader() deskDoor  { return deskDoorOf(d.SettledLeaderOf("desk", "", d.keys[0])) }
func (d *desks) goClient() deskDoor  { return deskDoorOf(typed.Client(d.Client(client.Config{}))) }

func (d *desks) leaderless() deskDoor { return rawDeskDoor(d.Node(1), "leaderless") }
func (d *desks) blind() deskDoor {
	return rawDeskDoor(typed.Client(d.Client(client.Config{})), "blind")
}

func rawDeskDoor(c typed.Caller, service string) deskDoor {
	return func(ctx context.Context, _, key string, takes time.Duration) error {
		_, err := c.Command(ctx, service, ringcore.Call{Key: []byte(key), Body: []byte(takes.String())})
		return err
	}
}

func (d *desks) overHTTP() deskDoor {
	return func(_ context.Context, _, key string, takes time.Duration) error {
		res, body := d.Request(d.Node(1), "POST", "/v1/services/desk/work/"+key, fmt.Sprint(int64(takes)), "Content-Type", "application/json")
		return deskError(res.StatusCode, body)
	}
}

func (d *desks) public() deskDoor {
	h := d.Node(1).PublicHandler(func(r *http.Request) (string, error) { return r.Header.Get("User"), nil })
	return func(ctx context.Context, user, key string, takes time.Duration) error {
		args := strings.NewReader(fmt.Sprint(int64(takes)))
		r := httptest.NewRequestWithContext(ctx, "POST", "/v1/services/desk/work/"+key, args)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("User", user)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return deskError(w.Code, w.Body.String())
	}
}

func deskError(status int, body string) error {
	switch {
	case status == http.StatusOK:
		return nil
	case strings.Contains(body, `"overload"`):
		return ringcore.ErrOverload
	}
	return errors.New(body)
}

// deskTally is the outcomes of a stream of calls.
type deskTally struct {
	mu        sync.Mutex
	sent      int
	took      []time.Duration // by those that have succeeded
	refused   int
	unclear   []error // any other failure
	lastError time.Time
}

// send begins n calls at intervals, and does not wait for their answers. The tally is complete after d.calls.Wait.
func (d *desks) send(n int, every time.Duration, call func(ctx context.Context, i int) error) *deskTally {
	tally := &deskTally{sent: n}
	d.calls.Go(func() {
		for i := range n {
			d.calls.Go(func() {
				ctx, cancel := context.WithTimeout(d.t.Context(), d.timeout)
				defer cancel()
				began := time.Now()
				tally.add(began, call(ctx, i))
			})
			time.Sleep(every)
		}
	})
	return tally
}

func (y *deskTally) add(began time.Time, err error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	switch {
	case err == nil:
		y.took = append(y.took, time.Since(began))
		return
	case errors.Is(err, ringcore.ErrOverload) && !errors.Is(err, ringcore.ErrMaybe):
		y.refused++
	default:
		y.unclear = append(y.unclear, err)
	}
	y.lastError = time.Now()
}

func (y *deskTally) slowest() time.Duration { return slices.Max(append(y.took, 0)) }

func (y *deskTally) String() string {
	return fmt.Sprintf("%d of %d succeed within %v, %d are refused, %d are unclear %.150v",
		len(y.took), y.sent, y.slowest().Round(time.Millisecond), y.refused, len(y.unclear), y.unclear[:min(len(y.unclear), 1)])
}

func (y *deskTally) wantAll(t *testing.T, who string, within time.Duration) {
	t.Helper()
	t.Logf("%s: %v", who, y)
	if len(y.took) < y.sent || y.slowest() > within {
		t.Errorf("%s: all calls should succeed within %v", who, within)
	}
}
