package failures

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const flipKeys = 600

var flipValue = strings.Repeat("<value>", 40)

// Bits are flipped in the files of one node of three, while it is down and while it runs. No reader gets a
// wrong value or "not found", and the node's own copy is whole again within a minute.
func TestFlippedBits(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	testcluster.Simulate(t, 3, node.Config{}, func(t *testing.T, c *testcluster.Cluster) {
		c.Fill(flipKeys, flipValue)
		victim, rebuilt, answered := c.Node(1), 0, 0
		stopReading := repeat(t, 25*time.Millisecond, func(i int) error {
			nodes := c.Nodes()
			n, k := nodes[i%len(nodes)], testenv.Rand(t).IntN(flipKeys)
			obj, err := n.KV().Get(t.Context(), bucket, []byte(testcluster.Key(k)), kv.Options{})
			if errors.Is(err, kv.ErrNotFound) || err == nil && string(obj.Value) != fmt.Sprint(flipValue, k) {
				return fmt.Errorf("key %d at %s: %q, error %v", k, n.Name(), obj.Value, err)
			}
			if err == nil {
				answered++
			}
			return nil
		})
		heals := func(scrubs int) {
			awaitMetric(t, victim, "scrub_passes_total", scrubs)
			awaitCheck(t, victim, "storage", true)
		}
		damage := func(end func(*node.Node), pattern string, flip func(path string)) {
			end(victim)
			for _, path := range vnodeFiles(c, victim, pattern) {
				flip(path)
			}
			victim = c.Restart(victim)
			heals(1)
			rebuilt += metric(t, victim, "storage_repairs_done_total")
		}

		c.Stop(victim) // flushes all to the files
		for _, page := range pagesToFlip(t, vnodeFiles(c, victim, "kv/*.bolt")) {
			damage(c.Stop, "kv/*.bolt", func(path string) { testenv.FlipBit(t, path, page) })
		}
		damage(c.Stop, "kv/*.bolt", func(path string) { testenv.FlipEveryPage(t, path) })
		if rebuilt < 16 {
			t.Errorf("only %d slots were rebuilt", rebuilt)
		}

		c.Fill(flipKeys, flipValue) // the newest versions are in the log
		c.Fill(flipKeys, flipValue) // and the flipped pages are not its last
		damage(c.Crash, "log/*.segment", func(path string) {
			content, err := os.ReadFile(path)
			must(t, err)
			for page := range len(bytes.TrimRight(content, "\x00")) * 3 / 4 / testenv.PageSize {
				testenv.FlipBit(t, path, page)
			}
		})

		scrubs := metric(t, victim, "scrub_passes_total")
		for _, path := range vnodeFiles(c, victim, "kv/*.bolt") {
			testenv.FlipBit(t, path, 2+testenv.Rand(t).IntN(3))
		}
		heals(scrubs + 2) // a pass under way may be past the flipped bits

		if stopReading(); answered < flipKeys {
			t.Errorf("only %d reads were answered", answered)
		}
		for _, n := range c.Others(victim) {
			c.Crash(n)
		}
		testcluster.ForEach(t, flipKeys, func(k int) error {
			obj, err := victim.KV().Get(t.Context(), bucket, []byte(testcluster.Key(k)), kv.Options{R: 1})
			if err != nil || string(obj.Value) != fmt.Sprint(flipValue, k) {
				return fmt.Errorf("its own copy is %q, error %v", obj.Value, err)
			}
			return nil
		})
	})
}

// pagesToFlip samples the pages of files. With RINGCORE_TEST_DEEP, as set by make soak NAME=flips, it returns all.
func pagesToFlip(t *testing.T, files []string) (pages []int) {
	for _, path := range files {
		info, err := os.Stat(path)
		must(t, err)
		for int64(len(pages))*testenv.PageSize < info.Size() {
			pages = append(pages, len(pages))
		}
	}
	if testenv.Soaking() {
		return pages
	}
	return []int{0, 2 + testenv.Rand(t).IntN(2), len(pages) / 2}
}
