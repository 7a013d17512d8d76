package load

import (
	"cmp"
	"context"
	"iter"
	"math"
	"math/bits"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Target is what load is put on. Its functions are called from many goroutines, by
// each caller one at a time; Put may change value.
type Target struct {
	Put    func(ctx context.Context, caller int, key, value []byte) error
	Get    func(ctx context.Context, caller int, key []byte) error
	Delete func(ctx context.Context, caller int, key []byte) error // nil: a mix has no deletes
}

// deleteEvery is how many writes of a mix with deletes there are to one delete.
const deleteEvery = 4

// grace is how long operations of an open loop may go on after its end.
const grace = 5 * time.Second

// Load is an amount of work for a Target. Op, Callers, Duration and Keys are required.
type Load struct {
	Target   Target
	Op       string // put, get or mix
	Reads    int    // percent of a mix; some of its writes are deletes, if the target has those
	Callers  int    // operations under way at a time, at most
	Duration time.Duration
	Keys     int
	Zipf     float64 // key skew: the exponent of a Zipf distribution; 0 for uniform
	Sizes    Sizes   // of values; empty ones if nil
	Rate     float64 // operations per second of all callers together; 0: a closed loop

	// Progress is called every so often while a run is under way, with what came
	// since the call before.
	Progress func(elapsed time.Duration, last *Result)
	Every    time.Duration
}

// Result is what a run has measured.
type Result struct {
	Latency Histogram // of operations that succeeded
	Errors  uint64
	Last    error // one of them
	Elapsed time.Duration
	Unsent  uint64 // were due in an open loop before its end, and not sent
}

func (r *Result) add(o *Result) {
	r.Latency.Add(&o.Latency)
	r.Errors += o.Errors
	r.Last = cmp.Or(o.Last, r.Last)
}

// run is a Load under way.
type run struct {
	*Load
	begun, end time.Time
	zipf       *zipf        // nil: all keys alike
	next       atomic.Int64 // the number of the operation that is due next, in an open loop
	sent       atomic.Int64
	over       atomic.Bool // the end has come
	callers    []caller
}

// caller is what one caller has measured since the last look.
type caller struct {
	mu sync.Mutex // held for map operations
	r  Result
}

// Run puts load on the target until the duration is over or ctx ends.
func (l *Load) Run(ctx context.Context) *Result {
	r := &run{Load: l, begun: time.Now(), callers: make([]caller, l.Callers)}
	r.end = r.begun.Add(l.Duration)
	if l.Zipf > 0 {
		r.zipf = newZipf(l.Keys, l.Zipf)
	}
	// A closed loop is cancelled at its end; an open one gets a grace period. The end is not set as a
	// deadline, which would make the target behave differently than for its users.
	end := l.Duration
	if l.Rate > 0 {
		end += grace
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(end, func() {
		r.over.Store(true)
		cancel()
	})
	defer timer.Stop()
	sum := &Result{}
	watched := make(chan struct{})
	var watching sync.WaitGroup
	if l.Progress != nil {
		watching.Go(func() { r.watch(watched, sum) })
	}
	var calling sync.WaitGroup
	for i := range r.callers {
		calling.Go(func() { r.call(ctx, i) })
	}
	calling.Wait()
	close(watched)
	watching.Wait()
	sum.add(r.take())
	sum.Elapsed = time.Since(r.begun)
	ran := l.Duration
	if ctx.Err() != nil { // interrupted: nothing was due afterwards
		ran = min(ran, sum.Elapsed)
	}
	if due := int64(math.Ceil(l.Rate * ran.Seconds())); due > r.sent.Load() && l.Rate > 0 {
		sum.Unsent = uint64(due - r.sent.Load())
	}
	return sum
}

// watch tells Progress what comes, and adds it to sum, until done is closed.
func (r *run) watch(done <-chan struct{}, sum *Result) {
	tick := time.NewTicker(r.Every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-done:
			return
		}
		last := r.take()
		sum.add(last)
		r.Progress(time.Since(r.begun), last)
	}
}

// take is what all callers have measured since it was last called.
func (r *run) take() *Result {
	sum := &Result{}
	for i := range r.callers {
		c := &r.callers[i]
		c.mu.Lock()
		sum.add(&c.r)
		c.r = Result{}
		c.mu.Unlock()
	}
	return sum
}

// call is one caller. A request that the end of the run cancels does not count.
func (r *run) call(ctx context.Context, number int) {
	c := &r.callers[number]
	value := randomValue(r.Sizes.Max())
	timer := time.NewTimer(0)
	defer timer.Stop()
	reads := r.Reads
	switch r.Op {
	case "get":
		reads = 100
	case "put":
		reads = 0
	}
	for n := rand.IntN(100); ; n++ { // callers are not in step
		begin, ok := r.await(ctx, timer)
		if !ok {
			return
		}
		key := Key(r.draw())
		var err error
		write := n - n*reads/100 // how many there were before
		switch {
		case (n+1)*reads/100 > n*reads/100:
			err = r.Target.Get(ctx, number, key)
		case r.Op == "mix" && r.Target.Delete != nil && write%deleteEvery == 0:
			err = r.Target.Delete(ctx, number, key)
		default:
			err = r.Target.Put(ctx, number, key, value[:r.Sizes.draw()])
		}
		now := time.Now()
		c.mu.Lock()
		if err == nil {
			c.r.Latency.Record(now.Sub(begin))
		} else if r.counts(ctx, now) {
			c.r.Errors++
			c.r.Last = err
		}
		c.mu.Unlock()
	}
}

// counts reports whether a failure now is the target's: not if the run was interrupted, or
// cancelled at the end of a closed loop.
func (r *run) counts(ctx context.Context, now time.Time) bool {
	if r.Rate > 0 {
		return ctx.Err() == nil || r.over.Load()
	}
	return ctx.Err() == nil && now.Before(r.end)
}

// await waits until the caller's next operation is due, and returns when it began: in an
// open loop, when it was due, if no caller was free then. A caller that was free
// and woke late is the generator's fault, not the target's. false if the run ends first.
func (r *run) await(ctx context.Context, timer *time.Timer) (begin time.Time, ok bool) {
	now := time.Now()
	if r.Rate <= 0 {
		return now, ctx.Err() == nil && now.Before(r.end)
	}
	due := r.begun.Add(time.Duration(float64(r.next.Add(1)-1) / r.Rate * float64(time.Second)))
	if !due.Before(r.end) || !now.Before(r.end) || ctx.Err() != nil {
		return due, false
	}
	if now.Before(due) {
		timer.Reset(due.Sub(now))
		select {
		case <-timer.C:
		case <-ctx.Done():
			return due, false
		}
		due = time.Now()
	}
	r.sent.Add(1)
	return due, true
}

// draw is the number of a key.
func (r *run) draw() int {
	if r.zipf != nil {
		return r.zipf.draw()
	}
	return rand.IntN(r.Keys)
}

// Fill stores every key once, so that reads find something.
func (l *Load) Fill(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	const callers = 64
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			value := randomValue(l.Sizes.Max())
			for i := c; i < l.Keys && ctx.Err() == nil; i += callers {
				if err := l.Target.Put(ctx, c, Key(i), value[:l.Sizes.draw()]); err != nil {
					cancel(err) // the first cause counts
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// Key is the key with number i.
func Key(i int) []byte {
	return strconv.AppendInt(append(make([]byte, 0, 24), "bench-"...), int64(i), 10)
}

// randomValue does not compress.
func randomValue(size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return b
}

// Shape of a histogram: values below subBuckets have a bucket each, every power
// of two above is over into subBuckets/2 equal ones. An answer is at most 1/32 too high.
const (
	subBits    = 6
	subBuckets = 1 << subBits
	buckets    = subBuckets + (63-subBits)*subBuckets/2
)

// Histogram counts durations. The zero value is empty. Not safe for concurrent
// use: each goroutine fills its own, and they are added in the end.
type Histogram struct {
	counts [buckets]uint64
	total  uint64
	max    time.Duration
}

// Total is how many durations were counted.
func (h *Histogram) Total() uint64 { return h.total }

// Max is the longest of them.
func (h *Histogram) Max() time.Duration { return h.max }

// Buckets are those that are not empty, in order: the longest duration that a bucket
// takes, and how many it has.
func (h *Histogram) Buckets() iter.Seq2[time.Duration, uint64] {
	return func(yield func(time.Duration, uint64) bool) {
		for i, n := range h.counts {
			if n > 0 && !yield(time.Duration(bucketEnd(i)), n) {
				return
			}
		}
	}
}

// Record counts d, which is taken as 0 if negative.
func (h *Histogram) Record(d time.Duration) {
	d = max(d, 0)
	h.counts[bucketOf(uint64(d))]++
	h.total++
	h.max = max(h.max, d)
}

// Add counts everything that o has counted.
func (h *Histogram) Add(o *Histogram) {
	if o.total == 0 {
		return
	}
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.total += o.total
	h.max = max(h.max, o.max)
}

// Quantile is a duration that the share q of all, 0 to 1, does not exceed; 0 if
// there are none.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank := max(uint64(math.Ceil(q*float64(h.total))), 1) // rounded up: the 0.99 quantile of 10 is the greatest
	var seen uint64
	for i, n := range h.counts {
		seen += n
		if seen >= rank {
			return min(time.Duration(bucketEnd(i)), h.max)
		}
	}
	return h.max
}

// bucketOf is the bucket of v, which is below 2^63.
func bucketOf(v uint64) int {
	if v < subBuckets {
		return int(v)
	}
	shift := bits.Len64(v) - subBits // v>>shift has subBits bits
	return subBuckets + (shift-1)*subBuckets/2 + int(v>>shift) - subBuckets/2
}

// bucketEnd is the greatest value in bucket i.
func bucketEnd(i int) uint64 {
	if i < subBuckets {
		return uint64(i)
	}
	shift := (i-subBuckets)/(subBuckets/2) + 1
	top := uint64((i-subBuckets)%(subBuckets/2) + subBuckets/2)
	return (top+1)<<shift - 1
}
