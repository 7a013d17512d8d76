package cuts

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// archive begins an archive without a base, and returns a function that takes its next round.
func archive(t *testing.T, c *testcluster.Cluster) (next func() error) {
	m := &mirror{t: t, c: c, records: make(map[recordID]wire.Item)}
	n := c.Node(0)
	stream, err := ask(n, &rounds.Request{After: rounds.Cursor{Archive: "mirror"}, Begin: true})
	c.Must(err)
	m.cursor = m.store(stream).Cursor
	return func() error {
		_, err := m.tryRound(n)
		clear(m.records)
		return err
	}
}

func backUp(t *testing.T, c *testcluster.Cluster, base string) (dir string) {
	t.Helper()
	dir = filepath.Join(testenv.MemoryDir(t), "backup")
	if err := c.TryBackup(c.Node(0), dir, base); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestHotReceiver(t *testing.T) { hotReceiver(t, 16, 30, 40, 700*time.Millisecond) }

func TestSoakHotReceiver(t *testing.T) {
	testenv.Soak(t, "backlog")
	const keys = 200
	hotReceiver(t, 64, keys, testenv.Count(t, 800_000)/keys, 20*time.Second)
}

// hotReceiver has keys send letters of 2 ms each to one key. That must delay neither its callers nor the archive, both
// of which are watched for some time, nor a backup or a resize.
func hotReceiver(t *testing.T, partitions, keys, letters int, watched time.Duration) {
	p := new(post)
	testcluster.Simulate(t, 3, p.config(partitions, 3), func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		n, next := c.Node(0), archive(t, c)
		p.delay.Store(int64(2 * time.Millisecond))
		call := func() {
			if _, err := touch.Do(t.Context(), n, "hot", none{}); err != nil {
				t.Error(err)
			}
		}
		stopCaller := repeat(10*time.Millisecond, call)
		stopArchiver := repeat(500*time.Millisecond, func() {
			if err := next(); err != nil {
				t.Error(err)
			}
		})
		for left := letters; left > 0; left -= 500 {
			flood(t, n, keys, mailing{To: "hot", Count: min(left, 500)})
		}
		time.Sleep(watched)
		t.Logf("%d messages wait", int64(keys*letters)-p.runs.Load())
		wantPrompt(t, "beside the archiver", stopCaller())

		stopCaller = repeat(10*time.Millisecond, call)
		backUp(t, c, "")
		longest := slices.Max(stopArchiver())
		t.Logf("the longest round took %v", longest)
		if longest > time.Second {
			t.Error("that is more than a second")
		}
		began := time.Now()
		c.BeginResize(2 * partitions)
		c.AwaitResize(2 * partitions)
		t.Logf("the resize took %v", time.Since(began))
		time.Sleep(watched)
		if calls := stopCaller(); testenv.Soaking() { // among few calls, the p99 is the one that has met the switch
			wantPrompt(t, "through a backup and a resize", calls)
		}
		if p.runs.Load() >= int64(keys*letters) {
			t.Error("the resize has waited for the backlog")
		}
		p.delay.Store(0)
		for i := range keys {
			wantTaken(t, n, "hot", testcluster.Key(i), letters)
		}
	})
}

// wantPrompt checks the p99 of how long calls took, which come in rising order.
func wantPrompt(t *testing.T, when string, calls []time.Duration) {
	t.Helper()
	p99 := calls[len(calls)*99/100]
	t.Logf("%d calls %s: p99 %v, longest %v", len(calls), when, p99, slices.Max(calls))
	if p99 > 50*time.Millisecond {
		t.Error("the p99 is more than 50 ms")
	}
}

// The batches that were under way when the receiver's leader died have no answer. A cut need not wait for them to run.
func TestCutAfterFailoverOfAHotReceiver(t *testing.T) {
	const keys, letters = 8, 60
	p := new(post)
	testcluster.Simulate(t, 3, p.config(8, 3), func(t *testing.T, c *testcluster.Cluster) {
		p.delay.Store(int64(50 * time.Millisecond))
		flood(t, c.Node(0), keys, mailing{To: "hot", Count: letters})
		time.Sleep(50 * time.Millisecond)
		c.Kill(c.LeaderOf(boxes, "", "hot"))
		time.Sleep(3 * time.Second)
		backUp(t, c, "")
		if p.runs.Load() > keys*letters/3 {
			t.Errorf("the backup has waited for %d messages", p.runs.Load())
		}
		p.delay.Store(0)
		for i := range keys {
			wantTaken(t, c.Node(0), "hot", testcluster.Key(i), letters)
		}
	})
}

// A cut and a resize wait for the slow message that is running, and not for those behind it. None runs twice.
func TestSlowMessages(t *testing.T) {
	const letters, each = 6, 17 * time.Second
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			p := new(post)
			testcluster.Simulate(t, replicas, p.config(8, replicas), func(t *testing.T, c *testcluster.Cluster) {
				within := func(what string, do func()) {
					time.Sleep(3 * time.Second) // the next letter has begun
					began := time.Now()
					do()
					if took := time.Since(began); took > each+5*time.Second {
						t.Errorf("%s took %v", what, took)
					}
				}
				c.AwaitHealthy()
				time.Sleep(2 * time.Second) // a leader that handed over would have rested, and its successor does not
				p.delay.Store(int64(each))
				send(t, c.Node(0), "from", mailing{To: "slow", Count: letters})
				within("the resize", func() { c.BeginResize(16); c.AwaitResize(16) })
				within("the backup", func() { backUp(t, c, "") })
				p.delay.Store(0)
				wantTaken(t, c.Node(0), "slow", "from", letters)
				if p.runs.Load() != letters {
					t.Errorf("%d messages have run %d times", letters, p.runs.Load())
				}
			})
		})
	}
}

// Between two batches pass three round trips. A receiver works through a backlog in spite of that, and of its callers.
func TestBacklogAcrossRegions(t *testing.T) {
	const letters, each, trip = 200, 20 * time.Millisecond, 300 * time.Millisecond
	p := new(post)
	testcluster.Simulate(t, 3, p.config(8, 3), func(t *testing.T, c *testcluster.Cluster) {
		c.AwaitHealthy()
		n := c.LeaderOf(boxes, "", "hot")
		p.delay.Store(int64(each))
		stopCaller := repeat(10*time.Millisecond, func() {
			if _, err := touch.Do(t.Context(), n, "hot", none{}); err != nil {
				t.Error(err)
			}
		})
		send(t, n, "from", mailing{To: "hot", Count: letters})
		time.Sleep(3 * letters * each)
		if ran := p.runs.Load(); ran != letters {
			t.Errorf("%d of %d messages have run in three times their own time", ran, letters)
		}
		if calls := stopCaller(); calls[len(calls)*9/10] > trip+5*each {
			t.Errorf("the calls took %v", calls)
		}
		wantTaken(t, n, "hot", "from", letters)
	}, testcluster.In(sim.ThreeRegions(trip)), testcluster.Zoned)
}

// slowRegister counts its commands, each of which takes 20 ms.
type slowRegister struct {
	testcluster.Register
	runs *atomic.Uint64
}

func (r slowRegister) Command(tx *ringcore.Tx, value []byte) ([]byte, error) {
	r.runs.Add(1)
	time.Sleep(20 * time.Millisecond)
	return r.Register.Command(tx, value)
}

// A router retries a delivery that is between two turns. A cut relies on the receipt: no further message may run.
func TestRetryOfASplitDeliveryGetsItsLastReceipt(t *testing.T) {
	box := slowRegister{runs: new(atomic.Uint64)}
	testcluster.Simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster) {
		c.AwaitHealthy()
		n := c.LeaderOf(boxes, "", "k")
		const head, ownerAndCommand = "D\x00\x00\x00\x00\x00\x00", "\x00\x01k\x01x"
		body := []byte(head)
		for i := range uint64(30) {
			body = append(binary.BigEndian.AppendUint64(body, i+1), ownerAndCommand...)
		}
		deliver := func(age time.Duration) ([]byte, error) {
			return n.Parts().Router.Command(t.Context(), boxes, wire.Call{ID: 1, Age: age, Key: []byte("k"), Flags: wire.CallDeliver, Body: body})
		}
		var original sync.WaitGroup
		original.Go(func() { _, _ = deliver(0) }) // its reply is lost
		const age = 150 * time.Millisecond
		time.Sleep(age)
		receipt, err := deliver(age)
		original.Wait()
		c.Must(err)
		if last := binary.BigEndian.Uint64(receipt); last != box.runs.Load() {
			t.Errorf("the receipt is for %d messages, and %d have run", last, box.runs.Load())
		}
	}, testcluster.Services(testcluster.Service(boxes, 3, box)))
}
