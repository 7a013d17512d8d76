package ringcoretest_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

const (
	day   = 24 * time.Hour
	month = 30 * day
)

type none = struct{}

// An alarm rings at intervals. Each ring is a timer, a task and a message, which notes the time under the key "log".
var (
	setAlarm = typed.Command[time.Duration, none]{Service: "alarm", Name: "set"}
	ringing  = typed.Command[time.Duration, none]{Service: "alarm", Name: "ring"}
	sound    = typed.Task[none, none]{Service: "alarm", Name: "sound", Then: sounded}
	sounded  = typed.Command[none, none]{Service: "alarm", Name: "sounded"}
	noteRing = typed.Command[none, none]{Service: "alarm", Name: "note"}
	rings    = typed.Query[none, []time.Time]{Service: "alarm", Name: "rings"}
	passed   = typed.Query[time.Time, bool]{Service: "alarm", Name: "passed"}
)

func alarms() ringcore.Config {
	set := func(tx *ringcore.Tx, every time.Duration) (none, error) {
		return none{}, ringing.At(tx, "next", tx.Now().Add(every), every)
	}
	return ringcore.Config{Partitions: 8, Services: []ringcore.Service{typed.Service("alarm",
		setAlarm.By(set),
		ringing.By(func(tx *ringcore.Tx, every time.Duration) (none, error) {
			_, err := set(tx, every)
			return none{}, errors.Join(err, sound.Start(tx, none{}))
		}),
		sound.By(func(ctx context.Context, run typed.Run, _ none) (none, error) {
			if run.Key == "hangs" {
				<-ctx.Done()
			}
			time.Sleep(10 * time.Millisecond)
			return none{}, ctx.Err()
		}),
		sounded.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, noteRing.Send(tx, "log", none{}) }),
		noteRing.By(typed.Update(func(tx *ringcore.Tx, log *[]time.Time, _ none) (none, error) {
			*log = append(*log, tx.Now())
			return none{}, nil
		})),
		rings.By(typed.Read(func(_ *ringcore.Tx, log []time.Time, _ none) ([]time.Time, error) { return log, nil })),
		passed.By(func(tx *ringcore.Tx, at time.Time) (bool, error) { return tx.Passed(at), nil }),
	)}}
}

func startAlarm(t *testing.T, c *ringcoretest.Cluster, key string, every time.Duration) {
	t.Helper()
	if _, err := setAlarm.Do(t.Context(), c.Node(0), key, every); err != nil {
		t.Fatal(err)
	}
}

// wantDailyRings checks that there are n rings, a day apart to within slack.
func wantDailyRings(t *testing.T, c *ringcoretest.Cluster, n int, slack time.Duration) {
	t.Helper()
	log, err := rings.Do(t.Context(), c.Node(0), "log", none{})
	if err != nil || len(log) != n {
		t.Fatalf("%d rings, %v; want %d: %v", len(log), err, n, log)
	}
	for i := 1; i < n; i++ {
		if apart := log[i].Sub(log[i-1]); (apart - day).Abs() > slack {
			t.Fatalf("ring %d came %v after the one before", i+1, apart)
		}
	}
}

func wantHealthy(t *testing.T, c *ringcoretest.Cluster) {
	t.Helper()
	res, err := c.HTTPClient().Get("http://" + c.Node(0).Info().HTTPAddr + "/v1/cluster/status")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	var status admin.StatusView
	if err := json.NewDecoder(res.Body).Decode(&status); err != nil || !status.Healthy || len(status.Warnings) > 0 {
		t.Fatalf("%s %q, warnings %q, %v", status.Level, status.Reasons, status.Warnings, err)
	}
}

func TestSkipStopsForAllThatIsDue(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 3, alarms(), func(t *testing.T, c *ringcoretest.Cluster) {
		ctx := t.Context()
		cl := c.Client(client.Config{})
		startAlarm(t, c, "a", day)
		began := c.Now()
		c.Skip(month + time.Minute)
		if over := c.Now().Sub(began) - month - time.Minute; over < 0 || over > 10*time.Millisecond || time.Since(began) > 5*time.Second {
			t.Errorf("%v too much has passed, and %v was not left out", over, time.Since(began))
		}
		wantDailyRings(t, c, 30, time.Second)
		wantHealthy(t, c)

		rdb := redis.NewClient(&redis.Options{Addr: c.Node(0).Info().RESPAddr, Dialer: c.Dial})
		defer rdb.Close()
		if err := rdb.Set(ctx, "k", "v", time.Hour).Err(); err != nil {
			t.Fatal(err)
		}
		for _, want := range []error{nil, client.ErrNotFound} {
			c.Skip(59 * time.Minute)
			if _, err := cl.Get(ctx, "default", key.Key, client.ReadOptions{}); !errors.Is(err, want) {
				t.Errorf("a value that expires: %v, want %v", err, want)
			}
		}

		var skipping sync.WaitGroup
		began = time.Now()
		for over, err := range passed.Follow(ctx, c.Node(0), "a", c.Now().Add(time.Hour)) {
			if over || err != nil {
				break
			}
			skipping.Go(func() { c.Skip(time.Hour) })
		}
		skipping.Wait()
		if time.Since(began) > time.Second {
			t.Errorf("a subscriber has learnt the time after %v", time.Since(began))
		}

		leader := c.Leader("alarm", "a")
		c.Kill(leader)
		c.Skip(2 * day)
		c.Restart(leader)
		c.Skip(2 * day)
		wantDailyRings(t, c, 34, 10*time.Second)
		c.Settle()
		wantHealthy(t, c)
	})
}

func TestSkipGoesOnAroundATaskThatHangs(t *testing.T) {
	t.Parallel()
	ringcoretest.Simulate(t, 1, alarms(), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(2 * time.Minute)
		startAlarm(t, c, "a", day)
		startAlarm(t, c, "hangs", 2*day)
		c.Skip(3*day + time.Minute)
		wantDailyRings(t, c, 3, time.Second)
	})
}

func TestTimersOutlastOperationsAndFaults(t *testing.T) {
	t.Parallel()
	testenv.SlowUnderRace(t)
	ringcoretest.Simulate(t, 3, alarms(), func(t *testing.T, c *ringcoretest.Cluster) {
		startAlarm(t, c, "a", day)
		c.Skip(time.Hour)
		for i, operate := range []func(){
			func() { c.Resize(16) },
			func() { c.SetReplicas("alarm", 1) },
			func() { c.SetReplicas("alarm", 3) },
			func() { c.ForceRemove(c.Leader("alarm", "a")) },
			func() {
				backup := c.Backup()
				startAlarm(t, c, "after the backup", time.Hour)
				c.Restore(backup)
			},
			func() { c.RandomFaultsOf(ringcoretest.Crashes|ringcoretest.Pauses, time.Millisecond) },
			func() { c.Crash(c.Leader("alarm", "a")) },
		} {
			operate()
			c.Skip(day)
			wantDailyRings(t, c, i+1, 10*time.Second)
		}

		const delay = 40 * time.Millisecond
		for name, slow := range map[string]func(){
			"SlowDisk":  func() { c.SlowDisk(c.Node(0), delay) },
			"LimitDisk": func() { c.LimitDisk(c.Node(0), int(time.Second/delay), 0) },
			"SlowLink":  func() { c.SlowLink(c.Node(0), c.Node(1), delay) },
		} {
			slow()
			began := time.Now()
			startAlarm(t, c, "a", day) // both nodes are needed for a majority
			if time.Since(began) < delay/2 {
				t.Errorf("after %s a command takes %v", name, time.Since(began))
			}
			c.Heal()
		}
	})
}
