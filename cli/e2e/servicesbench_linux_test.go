package e2e

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// serviceRows are the rows of make bench NAME=services. Each has its goal in its call of bar.
var serviceRows = map[string]func(*lotsCluster){
	"index":   benchIndex,
	"counter": benchCounter, "http": benchHTTP, "messages": benchMessages, "timers": benchTimers, "questions": benchQuestions,
	"rest": benchRest, "skip": benchSkip, "tasks": benchTasks, "wake": benchWake, "watched": benchWatched,
}

const (
	serviceCallers = 256
	servicePairs   = 21 // on a shared machine, the median of five varies by a quarter
	serviceTrial   = 500 * time.Millisecond
)

// TestServicesBench is make bench NAME=services.
func TestServicesBench(t *testing.T) {
	testenv.Bench(t, "services")
	runRows(t, serviceRows)
}

// runRows runs the chosen rows. Each has a new cluster.
func runRows(t *testing.T, all map[string]func(*lotsCluster)) {
	for _, row := range chosenRows(t, all) {
		t.Run(row, func(t *testing.T) { all[row](startLots(t)) })
	}
}

// chosenRows returns the rows that ONLY names, or all.
func chosenRows[R any](t *testing.T, all map[string]R) []string {
	known := slices.Sorted(maps.Keys(all))
	rows := testenv.Only()
	if rows == nil {
		return known
	}
	for _, row := range rows {
		if !slices.Contains(known, row) {
			t.Fatalf("there is no row %q: choose from %s", row, strings.Join(known, ","))
		}
	}
	return rows
}

// A trial is a short load. It returns how many operations it has done.
type trial func() int

// compare has two loads alternate, after one each to warm up. It returns the median ratio of a's rate to b's,
// and a text with the median rates.
func (c *lotsCluster) compare(a, b trial) (ratio float64, rates string) {
	rate := func(load trial) float64 {
		began := time.Now()
		return float64(load()) / time.Since(began).Seconds()
	}
	a()
	b()
	var as, bs, ratios []float64
	for i := range testenv.Rounds(c.t, servicePairs) {
		as, bs = append(as, rate(a)), append(bs, rate(b))
		ratios = append(ratios, as[i]/bs[i])
	}
	return median(ratios), fmt.Sprintf("%.2f (%.0f/s to %.0f/s; pairs %.2f to %.2f)", median(ratios), median(as), median(bs), slices.Min(ratios), slices.Max(ratios))
}

// callers is a trial in which each of n callers makes one call after the other. The calls are numbered.
func (c *lotsCluster) callers(n int, call func(caller, i int) error) trial {
	return func() int {
		var calls atomic.Int64
		var running sync.WaitGroup
		errs, end := make([]error, n), time.Now().Add(c.trialLength)
		for caller := range n {
			running.Go(func() {
				for errs[caller] == nil && time.Now().Before(end) {
					errs[caller] = call(caller, int(calls.Add(1)))
				}
			})
		}
		running.Wait()
		c.must(cmp.Or(errs...))
		return int(calls.Load())
	}
}

func (c *lotsCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *lotsCluster) credits() trial {
	return c.callers(serviceCallers, func(_, i int) error {
		_, err := lots.Credit.Do(c.t.Context(), typed.Client(c.clients[0]), strconv.Itoa(i%lots.Wallets), lots.PaymentOf(1))
		return err
	})
}

func (c *lotsCluster) puts(bucket string) trial {
	value := benchRecord(0, 0, 100)
	return c.callers(serviceCallers, func(_, i int) error {
		return c.clients[0].Put(c.t.Context(), bucket, benchKey(i%lots.Wallets), value, client.WriteOptions{})
	})
}

func benchCounter(c *lotsCluster) {
	ratio, rates := c.compare(c.credits(), c.puts(benchBucket))
	bar(c.t, ratio >= 0.9, "a typed counter by the Go client, to kv's puts: %s; goal 0.9", rates)
}

func benchHTTP(c *lotsCluster) {
	ratio, rates := c.compare(c.posts(c.nodes[0].http, c.nodes[1].http, c.nodes[2].http), c.posts(c.bare...))
	bar(c.t, ratio >= 0.5, "a typed counter by HTTP, to a handler that does nothing: %s; goal 0.5", rates)
}

// posts credits wallets, with a connection for each caller. An http.Client would cost as much as the bare server,
// on the same cores, and so flatter the ratio.
func (c *lotsCluster) posts(addrs ...string) trial {
	conns := make([]*bufio.ReadWriter, serviceCallers)
	for i := range conns {
		conn, err := net.Dial("tcp", addrs[i%len(addrs)])
		c.must(err)
		c.t.Cleanup(func() { _ = conn.Close() })
		conns[i] = bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
	}
	body, err := json.Marshal(lots.PaymentOf(1))
	c.must(err)
	return c.callers(len(conns), func(caller, i int) error {
		conn := conns[caller]
		fmt.Fprintf(conn, "POST /v1/services/wallets/credit/%d HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", i%lots.Wallets, len(body), body)
		if err := conn.Flush(); err != nil {
			return err
		}
		res, err := http.ReadResponse(conn.Reader, nil)
		if err != nil {
			return err
		}
		if res.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(res.Body) // the status is enough
			err = fmt.Errorf("%s: %s", res.Status, text)
		}
		return errors.Join(err, res.Body.Close()) // which reads the rest
	})
}

// benchMessages credits wallets by messages and directly. A trial of messages includes the commands that send them,
// and ends when the wallets have all the money.
func benchMessages(c *lotsCluster) {
	on, total, credits := typed.Client(c.clients[0]), 0, c.credits()
	direct := func() int {
		n := credits()
		total += n
		return n
	}
	messages := func(callers, each int) trial {
		send := c.callers(callers, func(_, i int) error {
			_, err := lots.Pay.Do(c.t.Context(), on, strconv.Itoa(i), lots.Payout{First: i * each, Count: each})
			return err
		})
		return func() int {
			n := each * send()
			total += n
			c.awaitTotal(total)
			return n
		}
	}
	ratio, rates := c.compare(messages(64, 100), direct)
	bar(c.t, ratio >= 1, "messages, 100 from each command, to direct commands: %s; goal 1", rates)
	ratio, rates = c.compare(messages(serviceCallers, 1), direct)
	bar(c.t, ratio >= 0.5, "messages, one from each command, to direct commands: %s; goal 0.5", rates)
}

// awaitTotal waits until the wallets have that much money.
func (c *lotsCluster) awaitTotal(total int) {
	until(c.t, "all messages have run once", func() error {
		got, err := lots.Total.Do(c.t.Context(), typed.Client(c.clients[0]), lots.None{})
		if err == nil && got != total {
			err = fmt.Errorf("the wallets have %d of %d", got, total)
		}
		return err
	})
}

func benchTimers(c *lotsCluster) {
	p99, text := c.lateness("")
	bar(c.t, p99 < 100*time.Millisecond, "lateness of 20,000 timers due within 3 s: %s; goal p99 under 100 ms", text)
	p99, text = c.lateness("seller")
	bar(c.t, p99 < 50*time.Millisecond, "lateness if each timer sends a message: %s; goal p99 under 50 ms", text)
}

// lateness measures how long after their time the commands of 20,000 timers begin.
func (c *lotsCluster) lateness(seller string) (p99 time.Duration, text string) {
	const count, within = 20_000, 3 * time.Second
	first := time.Now().Add(4 * time.Second)
	c.all(count, func(ctx context.Context, on typed.Caller, i int) error {
		lot := lots.Lot{Price: 1, Ends: first.Add(within * time.Duration(i) / count)}
		if seller != "" {
			lot.Seller = fmt.Sprint(seller, i)
		}
		_, err := lots.Open.Do(ctx, on, fmt.Sprint(seller, i), lot)
		return err
	})
	if over := time.Since(first); over > 0 {
		c.t.Fatalf("the last timer was set %v after the first was due: the machine is too busy", over)
	}
	time.Sleep(time.Until(first) + within + time.Second/2)
	c.awaitDone()
	late := make([]time.Duration, count)
	c.all(count, func(ctx context.Context, on typed.Caller, i int) error {
		lot, err := lots.Get.Do(ctx, on, fmt.Sprint(seller, i), lots.None{})
		if late[i] = lot.Late.Round(100 * time.Microsecond); err == nil && (lot.Closings != 1 || lot.Late < 0) {
			err = fmt.Errorf("lot %d is %+v", i, lot)
		}
		return err
	})
	slices.Sort(late)
	p99 = late[count*99/100]
	return p99, fmt.Sprintf("median %v, p99 %v, most %v", late[count/2], p99, late[count-1])
}

// watch calls seen with each change of a bucket, until the test ends.
func (c *lotsCluster) watch(bucket string, seen func()) {
	w, err := c.clients[1].Watch(c.t.Context(), bucket, nil, "")
	c.must(err)
	var watching sync.WaitGroup
	c.t.Cleanup(watching.Wait)
	watching.Go(func() {
		_, err := w.Next(c.t.Context())
		for ; err == nil; _, err = w.Next(c.t.Context()) {
			seen()
		}
		if c.t.Context().Err() == nil {
			c.t.Errorf("watch %s: %v", bucket, err)
		}
	})
}

// benchWake makes one put in each of nine buckets that have been watched in silence.
func benchWake(c *lotsCluster) {
	const buckets = 9
	events := make(chan time.Time, buckets)
	for i := range buckets {
		c.watch(fmt.Sprint("silent", i), func() { events <- time.Now() })
	}
	time.Sleep(15 * time.Second)
	var ratios, toEvent, toReply []float64
	for i := range buckets {
		began := time.Now()
		c.must(c.clients[0].Put(c.t.Context(), fmt.Sprint("silent", i), benchKey(i), []byte("1"), client.WriteOptions{}))
		toReply = append(toReply, time.Since(began).Seconds()*1000)
		select {
		case at := <-events:
			toEvent = append(toEvent, at.Sub(began).Seconds()*1000)
		case <-time.After(time.Minute):
			c.t.Fatal("no event a minute after a put")
		}
		ratios = append(ratios, toEvent[i]/toReply[i])
		time.Sleep(200 * time.Millisecond)
	}
	bar(c.t, median(ratios) <= 2, "put to event after 15 s of silence, to the put's latency: %.2f (%.1f ms to %.1f ms; slowest event %.1f ms); goal 2",
		median(ratios), median(toEvent), median(toReply), slices.Max(toEvent))
}

func benchWatched(c *lotsCluster) {
	ratio, rates := c.compare(c.watchedPuts(), c.puts(benchBucket))
	bar(c.t, ratio >= 0.8, "puts of a watched bucket, to others: %s; goal 0.8", rates)
}

// watchedPuts is a trial that ends when a watcher has seen all its puts.
func (c *lotsCluster) watchedPuts() trial {
	var seen atomic.Int64
	c.watch("watched", func() { seen.Add(1) })
	puts, total := c.puts("watched"), 0
	return func() int {
		n := puts()
		total += n
		for limit := time.Now().Add(time.Minute); seen.Load() != int64(total); time.Sleep(time.Millisecond) {
			if time.Now().After(limit) {
				c.t.Fatalf("the watcher has seen %d of %d puts", seen.Load(), total)
			}
		}
		return n
	}
}
