package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/vnodetest"
)

var config = ringcore.Config{Services: services, WithoutKV: true}

func must1[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestChatIsAVnode(t *testing.T) {
	vnodetest.Run(t, services[0], vnodetest.Inputs{
		Commands: []ringcore.Call{
			must1(say.Call("kitchen", line{From: "ann", Text: "hello"})), must1(say.Call("kitchen", line{From: "bob"})),
			must1(say.Call("cellar", line{From: "bob"})), must1(say.Call("cellar", line{})),
		},
		Queries: []ringcore.Call{must1(history.Call("kitchen", page{})), must1(who.Call("kitchen", struct{}{}))},
	})
}

// Two people talk while a node joins, one leaves and the room's leader is killed. They repeat a failed line with its
// idempotency key, so each line gets one number. The room keeps the last ones.
func TestRoomMovesWhilePeopleTalk(t *testing.T) {
	t.Parallel()
	const each = kept/2 + 10
	ringcoretest.Simulate(t, 3, config, func(t *testing.T, c *ringcoretest.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		var talking sync.WaitGroup
		for _, name := range []string{"ann", "bob"} {
			talking.Go(func() {
				for i := 0; i < each && t.Context().Err() == nil; time.Sleep(200 * time.Millisecond) {
					if _, err := say.Once(fmt.Sprint(name, i)).Do(t.Context(), on, "kitchen", line{From: name}); err == nil {
						i++
					}
				}
			})
		}
		c.Join()
		c.Leave(c.Leader("chat", "kitchen"))
		c.Kill(c.Leader("chat", "kitchen"))
		talking.Wait()

		var all []line
		for got := must1(history.Do(t.Context(), on, "kitchen", page{})); len(got) > 0; {
			all = append(all, got...)
			got = must1(history.Do(t.Context(), on, "kitchen", page{Before: got[len(got)-1].N}))
		}
		if len(all) != kept {
			t.Errorf("the room has %d lines, want %d", len(all), kept)
		}
		for i, l := range all {
			if l.N != uint64(2*each-i) {
				t.Fatalf("line %d from the end is %+v, want the number %d", i, l, 2*each-i)
			}
		}
	})
}

func TestFollowerSeesPeopleFallSilent(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, config, func(t *testing.T, c *ringcoretest.Cluster) {
		for _, name := range []string{"bob", "ann"} {
			must1(say.Do(t.Context(), c.Node(0), "kitchen", line{From: name}))
			time.Sleep(time.Minute)
		}
		ctx, cancel := context.WithTimeout(t.Context(), presence)
		defer cancel()
		var seen []string
		for names, err := range who.Follow(ctx, c.Node(0), "kitchen", struct{}{}) {
			if seen = append(seen, fmt.Sprint(names, err)); len(names) == 0 {
				break
			}
		}
		if want := []string{"[ann bob] <nil>", "[ann] <nil>", "[] <nil>"}; !slices.Equal(seen, want) {
			t.Errorf("saw %q, want %q", seen, want)
		}
	})
}
