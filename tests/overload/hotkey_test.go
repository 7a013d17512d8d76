package overload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// hotFlood is calls at several times a partition's capacity, beside a few to another of its keys.
type hotFlood struct {
	door        func(*desks) deskDoor
	otherDoor   func(*desks) deskDoor // the neighbour's, if that has its own
	times       int
	keys, users int           // among which the flood is spread; 1 if 0
	timeout     time.Duration // of each call; 5 s if 0
	varies      bool          // its handler takes deskTime only on average
	neighbour   string        // the end user who calls the other key
	handlers    int           // that the neighbour may take; 5 if 0
}

func TestHotKeySlowsOnlyItself(t *testing.T) {
	testenv.SlowUnderRace(t)
	for name, f := range map[string]hotFlood{
		"in process":              {door: (*desks).inProcess, times: 3},
		"ten times":               {door: (*desks).inProcess, times: 10},
		"Go client":               {door: (*desks).goClient, times: 3},
		"leaderless":              {door: (*desks).leaderless, times: 10},
		"blind":                   {door: (*desks).blind, times: 3},
		"three keys":              {door: (*desks).inProcess, times: 10, keys: 3, handlers: 15},
		"short deadlines":         {door: (*desks).inProcess, times: 3, timeout: 300 * time.Millisecond},
		"varying handler":         {door: (*desks).inProcess, times: 3, timeout: time.Second, varies: true},
		"a user with many keys":   {door: (*desks).public, times: 3, keys: 299},
		"a key with many users":   {door: (*desks).public, times: 3, users: 1000},
		"one name for all users":  {door: (*desks).public, times: 3, neighbour: "user0"},
		"a client with many keys": {door: (*desks).goClient, otherDoor: (*desks).goClient, times: 3, keys: 299},
		"a node with many keys":   {door: (*desks).atLeader, otherDoor: (*desks).goClient, times: 3, keys: 299},
	} {
		t.Run(name, func(t *testing.T) { withDesks(t, f.run) })
	}
}

func TestHotKeyAtTenTimesThroughEachDoor(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	for name, f := range map[string]hotFlood{
		"Go client":               {door: (*desks).goClient, times: 10},
		"HTTP":                    {door: (*desks).overHTTP, times: 10},
		"a user with many keys":   {door: (*desks).public, times: 10, keys: 299},
		"a client with many keys": {door: (*desks).goClient, otherDoor: (*desks).goClient, times: 10, keys: 299},
	} {
		t.Run(name, func(t *testing.T) { withDesks(t, f.run) })
	}
}

func (f hotFlood) run(t *testing.T, d *desks) {
	const length = 10 * time.Second
	d.timeout = cmp.Or(f.timeout, d.timeout)
	door := f.door(d)
	otherDoor := door
	if f.otherDoor != nil {
		otherDoor = f.otherDoor(d)
	}
	var useful atomic.Int64
	call := func(ctx context.Context, door deskDoor, user, key string, takes time.Duration) error {
		err := door(ctx, user, key, takes)
		if err == nil {
			useful.Add(int64(takes))
		}
		return err
	}
	takes := slices.Repeat([]time.Duration{deskTime}, f.times*int(length/deskTime))
	if f.varies {
		draw := testenv.Rand(t)
		for i := range takes {
			takes[i] = testcluster.Pick(draw, []time.Duration{1, 5, 14, 80, 150}) * time.Millisecond
		}
	}
	hot := d.send(len(takes), deskTime/time.Duration(f.times), func(ctx context.Context, i int) error {
		return call(ctx, door, fmt.Sprint("user", i%max(f.users, 1)), d.keys[1+i%max(f.keys, 1)], takes[i])
	})
	neighbour := d.send(19, length/19, func(ctx context.Context, _ int) error {
		return call(ctx, otherDoor, cmp.Or(f.neighbour, "ann"), d.keys[0], deskTime)
	})
	time.Sleep(length)
	percent := 100 * useful.Load() / int64(length)
	d.calls.Wait()
	t.Logf("useful work: %d %%; %v", percent, hot)
	if percent < 90 || len(hot.unclear)*100 >= hot.sent {
		t.Error("want 90 % of useful work, and under 1 % of unclear outcomes")
	}
	neighbour.wantAll(t, "the neighbour", time.Duration(cmp.Or(f.handlers, 5))*deskTime)
}

// flood calls keys[1] at three times its capacity.
func (d *desks) flood(door deskDoor, length time.Duration) *deskTally {
	return d.send(int(3*length/deskTime), deskTime/3, func(ctx context.Context, _ int) error { return door(ctx, "bob", d.keys[1], deskTime) })
}

func TestHotKeyRecoversDespiteRetries(t *testing.T) {
	for name, open := range map[string]func(*desks) deskDoor{"in process": (*desks).inProcess, "Go client": (*desks).goClient} {
		t.Run(name, func(t *testing.T) {
			withDesks(t, func(t *testing.T, d *desks) {
				door := open(d)
				mended := time.Now().Add(10 * time.Second)
				try := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), d.timeout)
					defer cancel()
					if time.Now().Before(mended) {
						return door(ctx, "", d.keys[1], 5*deskTime)
					}
					return door(ctx, "", d.keys[1], deskTime)
				}
				tally := d.send(17*45, time.Second/17, func(context.Context, int) error {
					err := try()
					for tries := 1; err != nil && tries < 3; tries++ {
						err = try()
					}
					return err
				})
				d.calls.Wait()
				t.Logf("the last error comes %v after the slow seconds; %v", tally.lastError.Sub(mended), tally)
				if tally.lastError.Sub(mended) > 30*time.Second {
					t.Error("errors should end within 30 s")
				}
			})
		})
	}
}

func TestHotKeyTakesABurstInOrder(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		d.timeout = 30 * time.Second
		burst := d.send(500, time.Millisecond, func(ctx context.Context, i int) error {
			count, err := deskWork.Do(ctx, d.Node(1), d.keys[1], deskTime)
			if err == nil && count != i+1 {
				return fmt.Errorf("call %d has run as number %d", i+1, count)
			}
			return err
		})
		d.calls.Wait()
		burst.wantAll(t, "the burst", d.timeout)
	})
}

func TestBurstDoesNotGiveWayToAClientWithLessTime(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		d.timeout = 30 * time.Second
		door, other := d.inProcess(), d.goClient()
		burst := d.send(200, time.Millisecond, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[1], deskTime) })
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := other(ctx, "", d.keys[1], deskTime); !errors.Is(err, client.ErrOverload) {
			t.Errorf("the call behind the burst has ended with: %v", err)
		}
		d.calls.Wait()
		burst.wantAll(t, "the burst", d.timeout)
	})
}

// fillLog has the commit logs full for about two seconds.
func (d *desks) fillLog(leader *node.Node) {
	for _, n := range d.Nodes() {
		d.LimitDisk(n, sim.Capacity{Operations: 3000, Bytes: 3e6})
	}
	d.send(30, 0, func(ctx context.Context, i int) error {
		_, err := deskStore.Do(ctx, leader, d.keys[100+i], strings.Repeat("x", linkValue))
		return err
	})
}

// Commands that have waited for the log are queued fairly too.
func TestHotKeyAfterAFullLog(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		leader := d.SettledLeaderOf("desk", "", d.keys[0])
		door := deskDoorOf(leader)
		hot := d.flood(door, 16*time.Second)
		time.Sleep(time.Second)
		d.fillLog(leader)
		time.Sleep(10 * time.Second)
		neighbour := d.send(15, 311*time.Millisecond, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[0], deskTime) })
		d.calls.Wait()
		t.Log(hot)
		if len(hot.unclear)*100 >= hot.sent {
			t.Error("want under 1 % of unclear outcomes")
		}
		neighbour.wantAll(t, "the neighbour", 5*deskTime)
	})
}

// A single node freezes before it joins a cluster, to be sure of what it would lose.
func TestFreezeAwaitsCommandsThatWaitForTheLog(t *testing.T) {
	withDesksOn(t, 1, func(t *testing.T, d *desks) {
		d.timeout = 30 * time.Second
		n := d.Node(0)
		d.fillLog(n)
		time.Sleep(deskTime)
		n.Parts().Vnodes.Freeze(true)
		before := d.stores.Load()
		d.calls.Wait()
		if later := d.stores.Load() - before; later > 0 {
			t.Errorf("%d commands have run on the frozen node", later)
		}
	})
}

// Keys share the worker by time, so a key with quick commands runs many for each of the hot key's.
func TestHotKeyLeavesTimeForQuickCallsAndMessages(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		door := d.inProcess()
		hot := d.flood(door, 6*time.Second)
		time.Sleep(3 * time.Second)
		quick := d.send(200, 10*time.Millisecond, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[0], time.Millisecond) })
		_, err := deskPass.Do(t.Context(), d.Node(0), "sender", d.keys[2])
		d.Must(err)
		time.Sleep(time.Second)
		if count, err := deskWork.Do(t.Context(), d.Node(0), d.keys[2], 0); count != 2 {
			t.Errorf("the message has not run within a second: %d, %v", count, err)
		}
		d.calls.Wait()
		quick.wantAll(t, "the quick key", 5*deskTime)
		if count, err := deskWork.Do(t.Context(), d.Node(0), d.keys[1], 0); count != len(hot.took)+1 || hot.refused == 0 {
			t.Errorf("refused calls should do nothing: the count is %d, %v; %v", count, err, hot)
		}
	})
}

func TestHotKeyRefusesTheUserWhoFloodsIt(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		door := d.public()
		d.flood(door, 8*time.Second)
		ann := d.send(15, 511*time.Millisecond, func(ctx context.Context, _ int) error { return door(ctx, "ann", d.keys[1], deskTime) })
		d.calls.Wait()
		ann.wantAll(t, "another user of the key", d.timeout)
	})
}

// The calls that have waited for an election are queued fairly too.
func TestHotKeyThroughAFailover(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		leader := d.SettledLeaderOf("desk", "", d.keys[0])
		door := deskDoorOf(d.Others(leader)[0])
		d.Must(door(t.Context(), "", d.keys[0], 0))
		d.Kill(leader)
		d.send(400, 0, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[1], deskTime) })
		time.Sleep(2500 * time.Millisecond)
		neighbour := d.send(5, 211*time.Millisecond, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[0], deskTime) })
		d.calls.Wait()
		neighbour.wantAll(t, "the neighbour", 5*deskTime)
	})
}

func TestHotKeyLeavesRoomInItsClient(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		d.timeout = time.Minute
		c := typed.Client(d.Client(client.Config{Timeout: d.timeout}))
		door := deskDoorOf(c)
		callBeside := func(ctx context.Context, _ int) error {
			_, err := deskBeside.Do(ctx, c, d.keys[1], 0)
			return err
		}
		d.Must(callBeside(t.Context(), 0))
		hot := d.send(1400, 0, func(ctx context.Context, _ int) error { return door(ctx, "", d.keys[1], 5*time.Millisecond) })
		beside := d.send(10, 200*time.Millisecond, callBeside)
		d.calls.Wait()
		hot.wantAll(t, "the burst", d.timeout)
		beside.wantAll(t, "another service", deskTime)
	})
}

func TestHotKeyIsNamedInTheStatus(t *testing.T) {
	withDesks(t, func(t *testing.T, d *desks) {
		ofKind := func(s *admin.StatusView, kind string) []admin.Finding {
			return slices.DeleteFunc(s.AllFindings(), func(f admin.Finding) bool { return f.Kind != kind || f.Subject != "desk" })
		}
		asked := d.Others(d.SettledLeaderOf("desk", "", d.keys[1]))[0]
		d.flood(d.inProcess(), 5*time.Second)
		d.calls.Wait()
		s := d.AwaitStatus(asked, "the overload", func(s *admin.StatusView) bool { return len(ofKind(s, "overloaded")) == 1 })
		d.Must(testcluster.Mentions(ofKind(&s, "overloaded")[0].Text, "service desk", `"work"`, d.keys[1], "partition 0"))
		d.Must(testcluster.Mentions(ofKind(&s, "slow_command"), "work", "50ms", "task"))
		time.Sleep(30 * time.Second)
		d.AwaitStatus(asked, "its end", func(s *admin.StatusView) bool { return len(ofKind(s, "overloaded")) == 0 })
	})
}
