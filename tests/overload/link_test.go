package overload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const (
	linkRate      = 500_000 // bytes a second
	linkValue     = 100_000
	linkFloodTime = 8 * time.Second
)

var (
	narrowRegions = sim.ThreeRegions(70 * time.Millisecond).Limited(linkRate)

	// albumFill is a short command that writes as many bytes as it is told.
	albumFill = typed.Command[int, int]{Service: "album", Name: "fill"}
	// albumTurn stores its text, and returns how many have been stored before.
	albumTurn = typed.Command[string, int]{Service: "album", Name: "turn"}
)

type album struct {
	Turns int
	Text  string
}

func onAlbumTurn(_ *ringcore.Tx, a *album, text string) (int, error) {
	a.Text = text
	a.Turns++
	return a.Turns - 1, nil
}

func onAlbumFill(tx *ringcore.Tx, a *album, size int) (int, error) {
	return onAlbumTurn(tx, a, strings.Repeat("x", size))
}

// acrossLinks runs a story on three nodes in their own zones. No partition has a leader yet.
func acrossLinks(t *testing.T, g sim.Geography, story func(t *testing.T, c *testcluster.Cluster)) {
	albums := typed.Service("album", albumFill.By(typed.Update(onAlbumFill)), albumTurn.By(typed.Update(onAlbumTurn)))
	testcluster.Simulate(t, 0, node.Config{Partitions: 8, Services: []ringcore.Service{albums}}, func(t *testing.T, c *testcluster.Cluster) {
		c.SetGeography(g)
		for _, zone := range []string{"a", "b", "c"} {
			c.Join(func(s *testcluster.Spec) { s.Zone = zone })
		}
		c.Settle()
		_, err := c.Node(0).Admin().SetBucket(t.Context(), "quorum", wire.BucketChange{Exact: new(wire.SwitchOff)})
		c.Must(err)
		c.Settle()
		time.Sleep(6 * time.Second)
		story(t, c)
	})
}

// linkWriter writes so many bytes to a key.
type linkWriter func(ctx context.Context, key string, size int) error

func linkClient(bucket string) func(*testcluster.Cluster) linkWriter {
	return func(c *testcluster.Cluster) linkWriter {
		cl, value := c.Client(client.Config{Timeout: time.Minute}), make([]byte, 1e6)
		return func(ctx context.Context, key string, size int) error {
			return cl.Put(ctx, bucket, []byte(key), value[:size], client.WriteOptions{})
		}
	}
}

func linkNode(bucket string) func(*testcluster.Cluster) linkWriter {
	return func(c *testcluster.Cluster) linkWriter {
		value := make([]byte, 1e6)
		return func(ctx context.Context, key string, size int) error {
			return c.Node(0).KV().Put(ctx, bucket, []byte(key), value[:size], kv.Options{})
		}
	}
}

// linkAlbum makes large writes with commands that are shorter than those of small ones.
func linkAlbum(c *testcluster.Cluster) linkWriter {
	cl := c.Client(client.Config{Timeout: time.Minute})
	return func(ctx context.Context, key string, size int) error {
		if size < linkValue {
			_, err := albumTurn.Do(ctx, typed.Client(cl), key, strings.Repeat("x", size))
			return err
		}
		_, err := albumFill.Do(ctx, typed.Client(cl), key, size)
		return err
	}
}

// linkCalls counts the outcomes of calls that do not wait for each other.
type linkCalls struct {
	sync.WaitGroup
	mu            sync.Mutex
	done, refused int
	others        []error
	longest       time.Duration
	longestDone   time.Duration
}

func (l *linkCalls) start(t *testing.T, timeout time.Duration, call func(context.Context) error) {
	l.Go(func() {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		err := call(ctx)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.longest = max(l.longest, time.Since(began))
		switch {
		case err == nil:
			l.done++
			l.longestDone = max(l.longestDone, time.Since(began))
		case errors.Is(err, client.ErrOverload) && !errors.Is(err, client.ErrMaybe):
			l.refused++
		default:
			l.others = append(l.others, err)
		}
	})
}

func (l *linkCalls) String() string {
	return fmt.Sprintf("%d done within %v, %d refused, %d others %v, longest %v",
		l.done, l.longestDone.Round(time.Millisecond), l.refused, len(l.others), l.others[:min(len(l.others), 1)], l.longest.Round(time.Millisecond))
}

// linkFlood is more writes than the links carry.
type linkFlood struct {
	writer           func(*testcluster.Cluster) linkWriter
	size, keys       int
	burst, perSecond int // writes at the start, and from then on
	timeout          time.Duration
}

func (f linkFlood) run(t *testing.T, c *testcluster.Cluster) *linkCalls {
	var calls linkCalls
	write := f.writer(c)
	for i := range f.burst + f.perSecond*int(linkFloodTime.Seconds()) {
		calls.start(t, f.timeout, func(ctx context.Context) error { return write(ctx, fmt.Sprint("large", i%f.keys), f.size) })
		if i >= f.burst {
			time.Sleep(time.Second / time.Duration(f.perSecond))
		}
	}
	calls.Wait()
	return &calls
}

// besideNeighbours runs the flood while others make small writes, in the same way and through a node, and hold locks.
// They must not fail.
func (f linkFlood) besideNeighbours(t *testing.T, c *testcluster.Cluster) *linkCalls {
	var small, locks linkCalls
	cl := c.Client(client.Config{})
	for i := range 4 {
		locks.start(t, time.Minute, func(ctx context.Context) error {
			time.Sleep(time.Duration(i) * linkFloodTime / 4)
			lock, err := cl.TryLock(ctx, "default", fmt.Append(nil, "lock", i), 5*time.Second)
			for range 3 {
				if err != nil {
					return err
				}
				time.Sleep(time.Second)
				err = lock.Refresh(ctx)
			}
			return errors.Join(err, lock.Unlock(ctx))
		})
	}
	writers := []linkWriter{f.writer(c), linkNode("default")(c)}
	small.Go(func() {
		for i := range 40 {
			time.Sleep(linkFloodTime / 40)
			small.start(t, 5*time.Second, func(ctx context.Context) error { return writers[i%2](ctx, fmt.Sprint("small", i), 100) })
		}
	})
	flood := f.run(t, c)
	small.Wait()
	locks.Wait()
	t.Logf("flood: %v; small: %v; locks: %v", flood, &small, &locks)
	if small.done < 40 || locks.done < 4 {
		t.Error("the neighbours have failed")
	}
	return flood
}

func (f linkFlood) hurtsOnlyItself(t *testing.T, g sim.Geography) {
	acrossLinks(t, g, func(t *testing.T, c *testcluster.Cluster) {
		flood := f.besideNeighbours(t, c)
		if len(flood.others) > (flood.done+flood.refused)/100 {
			t.Error("over 1 % of the flood has failed without being refused")
		}
		if least := linkRate * int(linkFloodTime.Seconds()) / f.size; flood.done < least {
			t.Errorf("one link alone carries %d values meanwhile", least)
		}
	})
}

func TestFloodedLinkServesOthers(t *testing.T) {
	linkFlood{linkClient("default"), linkValue, 1000, 0, 30, 5 * time.Second}.hurtsOnlyItself(t, narrowRegions)
}

func TestEachKindOfFloodLeavesTheLinkToOthers(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for name, f := range map[string]linkFlood{
		"quorum":         {linkClient("quorum"), linkValue, 1000, 0, 40, 5 * time.Second},
		"sudden":         {linkClient("default"), linkValue, 1000, 200, 30, 5 * time.Second},
		"one key":        {linkClient("default"), linkValue, 1, 0, 20, 5 * time.Second},
		"forwarded":      {linkNode("default"), linkValue, 1000, 50, 30, 5 * time.Second},
		"one node":       {linkNode("quorum"), linkValue, 1000, 50, 30, 5 * time.Second},
		"short commands": {linkAlbum, linkValue, 1000, 0, 40, 5 * time.Second},
		"medium values":  {linkClient("default"), 20_000, 1000, 0, 130, 5 * time.Second},
		"huge values":    {linkClient("default"), 400_000, 1000, 0, 10, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) { f.hurtsOnlyItself(t, narrowRegions) })
	}
}

// The near nodes commit without the narrow link, which must stay free for the calls that the far node leads.
func TestFloodOfNearNodesLeavesTheFarLinkToOthers(t *testing.T) {
	testenv.Slow(t)
	for _, bucket := range []string{"default", "quorum"} {
		t.Run(bucket, func(t *testing.T) {
			linkFlood{linkNode(bucket), linkValue, 1000, 50, 30, 5 * time.Second}.hurtsOnlyItself(t, sim.TwoNearOneFar(70*time.Millisecond).Limited(linkRate))
		})
	}
}

// The burst needs two thirds of its time.
func TestBurstWithTimeCrossesAFullLink(t *testing.T) {
	acrossLinks(t, narrowRegions, func(t *testing.T, c *testcluster.Cluster) {
		f := linkFlood{linkNode("default"), linkValue, 1, 66, 0, 20 * time.Second}
		if flood := f.besideNeighbours(t, c); flood.done < f.burst {
			t.Error("not all of the burst has succeeded")
		}
	})
}

func TestFullLinkKeepsTheOrderOfAKey(t *testing.T) {
	acrossLinks(t, narrowRegions, func(t *testing.T, c *testcluster.Cluster) {
		for _, n := range c.Nodes() { // the leader, and those that forward
			_, err := albumTurn.Do(t.Context(), n, "key", "")
			c.Must(err)
			var calls linkCalls
			turns := make([]int, 12)
			for i := range turns {
				calls.start(t, 20*time.Second, func(ctx context.Context) (err error) {
					turns[i], err = albumTurn.Do(ctx, n, "key", strings.Repeat("x", i%2*linkValue))
					return err
				})
				time.Sleep(20 * time.Millisecond)
			}
			calls.Wait()
			if calls.done < len(turns) || !slices.IsSorted(turns) {
				t.Errorf("%v, in the order %v", &calls, turns)
			}
		}
	})
}
