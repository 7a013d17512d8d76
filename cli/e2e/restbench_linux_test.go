package e2e

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/typed"
)

// benchRest measures what a million timers and 10,000 subscribers cost while nothing happens. An empty cluster runs
// beside theirs.
func benchRest(c *lotsCluster) {
	const keys, timers = 10_000, 1_000_000
	empty := startLots(c.t)
	c.all(keys, func(ctx context.Context, on typed.Caller, i int) error {
		_, err := lots.Remind.Do(ctx, on, strconv.Itoa(i), timers/keys)
		return err
	})
	time.Sleep(restPause)
	ratio, used := c.cpuBeside(empty)
	say("CPU with a million timers, to an empty cluster's: %.2f (%v a second)", ratio, used)
	withTimers := c.liveMemory()
	each := (withTimers - empty.liveMemory()) / timers
	bar(c.t, each < 100, "memory of a timer, its three replicas together: %d B; goal under 100 B", each)

	own := ownMemory()
	c.follow(keys)
	time.Sleep(restWindow)
	ratio, used = c.cpuBeside(empty)
	bar(c.t, ratio <= 1.2, "CPU with a million timers and 10,000 subscribers, to an empty cluster's: %.2f (%v a second); goal 1.2", ratio, used)
	inNodes, inClient := (c.liveMemory()-withTimers)/keys, (ownMemory()-own)/keys
	bar(c.t, inNodes+inClient < 20_000, "memory of a subscriber: %d B in the nodes and %d B in the client; goal under 20 kB", inNodes, inClient)
}

const restWindow = 10 * time.Second

// cpuBeside returns the CPU time that c's nodes use in a second, and its ratio to that of another cluster.
func (c *lotsCluster) cpuBeside(other *lotsCluster) (ratio float64, used time.Duration) {
	own, others := cpuOf(c.t, c.nodes...), cpuOf(c.t, other.nodes...)
	time.Sleep(restWindow)
	own = cpuOf(c.t, c.nodes...) - own
	others = cpuOf(c.t, other.nodes...) - others
	return float64(own) / float64(others), (own / (restWindow / time.Second)).Round(10 * time.Microsecond)
}

// restPause lets the nodes write their memtables to their files, which they begin after 30 to 60 s.
const restPause = 75 * time.Second

// follow follows n lots until the test ends, and returns when each subscriber has its first value.
func (c *lotsCluster) follow(n int) {
	var begun, following sync.WaitGroup
	c.t.Cleanup(following.Wait)
	for i := range n {
		begun.Add(1)
		following.Go(func() {
			first := sync.OnceFunc(begun.Done)
			defer first()
			for _, err := range lots.Get.Follow(c.t.Context(), typed.Client(c.clients[i%benchClients]), strconv.Itoa(i), lots.None{}) {
				if first(); err != nil && c.t.Context().Err() == nil {
					c.t.Errorf("follow lot %d: %v", i, err)
					return
				}
			}
		})
	}
	begun.Wait()
}

// liveMemory is the heap and the stacks of all nodes after a garbage collection, in bytes.
func (c *lotsCluster) liveMemory() (sum int) {
	for _, p := range c.nodes {
		res, err := http.Get("http://" + p.http + "/debug/pprof/heap?gc=1&debug=1")
		c.must(err)
		profile, err := io.ReadAll(res.Body)
		c.must(err)
		c.must(res.Body.Close())
		found := regexp.MustCompile(`(?m)^# (?:HeapAlloc|Stack) = (\d+)`).FindAllSubmatch(profile, -1)
		if len(found) != 2 {
			c.t.Fatalf("the heap profile of %s lacks HeapAlloc or Stack: %.200s", p.name, profile)
		}
		for _, match := range found {
			n, err := strconv.Atoi(string(match[1]))
			c.must(err)
			sum += n
		}
	}
	return sum
}

// ownMemory is liveMemory of this process.
func ownMemory() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}
