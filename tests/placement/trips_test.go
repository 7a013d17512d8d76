package placement

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// wantTrips fails the test if do takes more round trips between regions than most.
func (c cluster) wantTrips(what string, most int, do func()) {
	c.t.Helper()
	trips := int(math.Round(float64(timed(do)) / float64(far)))
	c.t.Logf("%s: %d round trips", what, trips)
	if trips > most {
		c.t.Errorf("%s: want at most %d round trips", what, most)
	}
}

// These are the figures of docs/operate/placement.md.
func TestRoundTripsOfCalls(t *testing.T) {
	story(t, small, func(c cluster) {
		ctx, leader, other := c.t.Context(), c.Node(0), c.Node(1)
		c.Request(leader, "PUT", "/v1/buckets/loose", `{"exact":false}`, "Content-Type", "application/json")
		if leader.Parts().Meta.Ring().Exact("loose") {
			c.t.Fatal("the bucket is still exact")
		}
		c.Fill(keys, "v")
		c.post("set", `{"leader_zones":["a"],"commit":true}`, 200)
		c.awaitLeads(leads{"n1": 8})
		c.spread(sim.ThreeRegions(far))
		c.wantTrips("a read without a lease", 1, func() { c.WantGet("key0", "v0", leader) })
		c.wantTrips("a write", 1, func() { c.PutAt(leader, "key0", "w") })
		c.wantTrips("a read", 0, func() { c.WantGet("key0", "w", leader) })
		c.wantTrips("a write elsewhere", 2, func() { c.PutAt(other, "key0", "x") })
		c.wantTrips("a read elsewhere", 1, func() { c.WantGet("key0", "x", other) })
		c.wantTrips("a quorum write", 1, func() { c.Must(other.KV().Put(ctx, "loose", []byte("k"), nil, kv.Options{})) })
		c.wantTrips("a quorum read", 1, func() {
			_, err := other.KV().Get(ctx, "loose", []byte("k"), kv.Options{})
			c.Must(err)
		})
		redis := c.RESP(leader)
		c.wantTrips("a transaction", 4, func() { redis.Want("OK", "MSET", "a", 1, "b", 2, "c", 3, "d", 4) })
	})
}

func TestRoundTripsOfPages(t *testing.T) {
	set := typed.Command[int, bool]{Service: "items", Name: "set"}
	list := typed.Cover[bool, bool]{Service: "items", Name: "list"}
	items := typed.Service("items",
		set.By(typed.Update(func(_ *ringcore.Tx, n *int, to int) (bool, error) { *n = to; return true, nil })),
		list.By(func(bool, []byte, ringcore.Record) (bool, bool, error) { return true, true, nil }))
	story(t, node.Config{Partitions: 64, Services: []ringcore.Service{items}}, func(c cluster) {
		ctx, n := c.t.Context(), c.Node(0)
		c.Put("only", "v")
		testcluster.ForEach(c.t, 150, func(i int) error {
			return n.KV().Put(ctx, "tagged", fmt.Appendf(nil, "{one}%d", i), nil, kv.Options{})
		})
		_, err := set.Do(ctx, n, "only", 1)
		c.Must(err)
		want := func(got, want int, err error) {
			c.t.Helper()
			if got != want || err != nil {
				c.t.Errorf("%d items, want %d: %v", got, want, err)
			}
		}
		typedPage := func() {
			page, err := list.Page(ctx, n, true, typed.Paging{})
			want(len(page.Items), 1, err)
		}
		typedPage() // it elects the leaders
		c.spread(sim.ThreeRegions(far))
		c.wantTrips("a page of keys", 2, func() {
			page, err := n.KV().Page(ctx, "default", kv.PageQuery{}, kv.Options{})
			want(len(page.Entries), 1, err)
		})
		c.wantTrips("a page of one partition's keys", 4, func() {
			page, err := n.KV().Page(ctx, "tagged", kv.PageQuery{Limit: 100}, kv.Options{})
			want(len(page.Entries), 100, err)
		})
		c.wantTrips("a scan", 4, func() {
			found, _, err := n.KV().Scan(ctx, "default", 0, 10, kv.Options{})
			want(len(found), 1, err)
		})
		c.wantTrips("a page of a service", 4, typedPage)
	})
}

// pipeline sends commands at once, and returns their replies.
func (c cluster) pipeline(commands []string) (replies []string, took time.Duration) {
	conn, err := c.Dial(c.t.Context(), "tcp", c.Node(0).Info().RESPAddr)
	c.Must(err)
	redis := testcluster.NewRESP(c.t, conn)
	began := time.Now()
	_, err = conn.Write([]byte(strings.Join(commands, "\r\n") + "\r\n"))
	c.Must(err)
	for range commands {
		reply, err := redis.TryReceive()
		c.Must(err)
		replies = append(replies, reply)
	}
	return replies, time.Since(began)
}

func TestPipelineTakesAsLongAsItsSortedCommands(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, "v")
		c.spread(sim.ThreeZones)
		for _, steps := range [][]string{
			{"HSET a# f v", "EXPIRE a# 100"},
			{"SET b# v", "GET b#"},
			{"INCR c#", "INCR c#"},
			{"HSET d# f v", "HGET d# f", "DEL d#"},
			{"INCR e", "INCR f"},
		} {
			var mixed, sorted []string
			for i := range 100 * len(steps) {
				mixed = append(mixed, strings.ReplaceAll(steps[i%len(steps)], "#", fmt.Sprint("m", i/len(steps))))
				sorted = append(sorted, strings.ReplaceAll(steps[i/100], "#", fmt.Sprint("s", i%100)))
			}
			_, best := c.pipeline(sorted)
			replies, took := c.pipeline(mixed)
			c.t.Logf("%q: %v, sorted %v", steps, took, best)
			if took > 2*best || slices.ContainsFunc(replies, func(r string) bool { return strings.HasPrefix(r, "-") }) {
				c.t.Errorf("%q is too slow, or has failed: %.100s", steps, fmt.Sprint(replies))
			}
		}
	})
}

func TestTrafficBetweenZones(t *testing.T) {
	story(t, small, func(c cluster) {
		value := strings.Repeat("v", 100_000)
		time.Sleep(5 * time.Second) // after the joins, the replicas exchange their hash trees
		leader := c.Leader("k")
		other := c.Others(leader)[0]
		crossings := func(call func()) int {
			before := c.sent().Bytes
			call()
			c.AwaitIdle()
			return (c.sent().Bytes - before) / len(value)
		}
		got := []int{
			crossings(func() { c.PutAt(leader, "k", value) }), crossings(func() { c.PutAt(other, "k", value) }),
			crossings(func() { c.WantGet("k", value, leader) }), crossings(func() { c.WantGet("k", value, other) }),
		}
		if want := []int{2, 3, 0, 1}; !slices.Equal(got, want) {
			c.t.Errorf("a value has crossed %v times, want %v", got, want)
		}
	})
}

// Some parts of such a listing are read ahead, and the others on streams.
func TestListingBeyondOneRequestHasEachValueOnce(t *testing.T) {
	story(t, small, func(c cluster) {
		c.Fill(keys, strings.Repeat("v", 15_000))
		listed, distinct := 0, make(map[string]bool)
		cover, err := c.Node(0).KV().Values(c.t.Context(), "default", kv.Options{}, func(e *kv.Entry) error {
			listed++
			distinct[string(e.Value)] = true
			return nil
		})
		if err != nil || !cover.Complete || listed != keys || len(distinct) != keys {
			c.t.Errorf("%d values, %d distinct: %+v, %v", listed, len(distinct), cover, err)
		}
	})
}
