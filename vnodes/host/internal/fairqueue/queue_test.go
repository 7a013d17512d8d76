package fairqueue

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/waiting"
)

const ms = time.Millisecond

// worker drives a Queue. A request has its key in Gen, and its Seq in Epoch.
type worker struct {
	Queue
	now time.Duration
	seq uint64
}

// call describes a Call. Its Limit counts from now. Without a User, it has a connection of its own for each key.
type call struct {
	Key, User uint64
	Limit     time.Duration
	MustRun   bool
}

func (c call) request(seq uint64) *wire.Request {
	t := waiting.Ticket{Key: waiting.ID(c.Key), Caller: waiting.ID(cmp.Or(c.User, 1000+c.Key)), EndUser: c.User != 0, Retry: c.MustRun, Allowed: c.Limit}
	r := &wire.Request{Gen: c.Key, Epoch: seq}
	r.SetTicket(&t)
	return r
}

// add queues n calls like c. It returns the keys of the refused ones.
func (w *worker) add(n int, c call) (refused []uint64) {
	for range n {
		w.seq++
		for _, r := range w.Add(Call{Request: c.request(w.seq), Seq: w.seq, Limit: w.now + c.Limit}, w.now) {
			refused = append(refused, r.Gen)
		}
	}
	return refused
}

// run gives n turns, and returns the keys that have run. A call takes as many milliseconds as its key says.
func (w *worker) run(n int) (keys []uint64) {
	for range n {
		r, runs := w.Begin(w.now)
		if runs {
			w.now += time.Duration(r.Gen) * ms
			w.End(w.now)
			keys = append(keys, r.Gen)
		}
	}
	return keys
}

func (w *worker) isRunning() bool { return w.running != nil || w.short.runs() }

func wantKeys(t *testing.T, got []uint64, want ...uint64) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got the keys %v, want %v", got, want)
	}
}

func TestKeysGetEqualTime(t *testing.T) {
	var w worker
	w.add(9, call{Key: 30, Limit: time.Hour})
	w.add(9, call{Key: 10, Limit: time.Hour})
	wantKeys(t, w.run(8), 30, 10, 10, 10, 30, 10, 10, 10)
}

func TestNewKeysDoNotStarveABusyOne(t *testing.T) {
	var w worker
	w.add(9, call{Key: 10, Limit: time.Hour})
	w.run(1)
	var ran []uint64
	for key := range uint64(6) {
		w.add(1, call{Key: 11 + key, Limit: time.Hour})
		ran = append(ran, w.run(1)...)
	}
	if !slices.Contains(ran[1:], 10) {
		t.Errorf("these have run: %v", ran)
	}
}

func TestKeysOfAUserHaveOneShare(t *testing.T) {
	var w worker
	for key := range uint64(5) {
		w.add(1, call{Key: 11 + key, User: 1, Limit: time.Hour})
	}
	w.add(2, call{Key: 120, User: 2, Limit: time.Hour})
	wantKeys(t, w.run(3), 11, 120, 12)
}

func TestFloodOfManyKeysHoldsUpNoOtherUserOfThem(t *testing.T) {
	var w worker
	for key := range uint64(9) {
		w.add(1, call{Key: 11 + key, User: 1, Limit: time.Hour})
	}
	w.add(1, call{Key: 19, User: 2, Limit: time.Hour})
	wantKeys(t, w.run(4), 11, 19, 12, 19)
}

func TestResumedCallsKeepTheirOrderAheadOfNewOnes(t *testing.T) {
	var w worker
	w.add(2, call{Key: 9, Limit: time.Hour})
	for i := range uint64(3) {
		r := call{Key: 9}.request(0)
		r.Gen = 1 + i
		w.Resume(Call{Request: r, Limit: time.Hour})
	}
	wantKeys(t, w.run(5), 1, 2, 3, 9, 9)
}

func TestCallIsRefusedByItsOwnLimit(t *testing.T) {
	var w worker
	w.add(samples+20, call{Key: 50, Limit: time.Hour})
	w.run(samples)
	wantKeys(t, w.add(1, call{Key: 50, Limit: time.Second}), 50)
	wantKeys(t, w.add(1, call{Key: 50, Limit: 3 * time.Second}))
	wantKeys(t, w.add(1, call{Key: 51, Limit: 200 * ms}))
	refused, next := w.Expire(w.now + time.Second)
	if len(refused) != 1 || next != w.now+3*time.Second {
		t.Errorf("%d have expired, and the next does at %v", len(refused), next)
	}
}

func TestCallDoesNotBeginWithoutTimeToEnd(t *testing.T) {
	var w worker
	w.add(5, call{Key: 50, Limit: 170 * ms})
	wantKeys(t, w.run(5), 50, 50, 50)
}

func TestOnePauseRefusesNothing(t *testing.T) {
	var w worker
	w.add(100, call{Key: 1, Limit: time.Hour})
	w.run(samples)
	w.Begin(w.now)
	w.now += time.Second
	w.End(w.now)
	wantKeys(t, w.add(500, call{Key: 1, Limit: time.Second}))
}

func TestFullQueueRefusesWhoHasMost(t *testing.T) {
	var w worker
	w.add(Size-100, call{Key: 1, Limit: time.Hour, MustRun: true})
	w.add(90, call{Key: 2, Limit: time.Hour})
	wantKeys(t, w.add(12, call{Key: 3, Limit: time.Hour}), 2, 2)
	wantKeys(t, w.add(1, call{Key: 1, Limit: time.Hour}), 1)
	wantKeys(t, w.add(1, call{Key: 1, Limit: time.Hour, MustRun: true}), 2)
}

func TestQuickCallsAreNotSortedUntilOneIsSlow(t *testing.T) {
	var w worker
	w.add(3, call{Key: 0, Limit: time.Hour})
	w.add(2, call{Key: 30, Limit: time.Hour})
	w.add(2, call{Key: 10, Limit: time.Hour})
	wantKeys(t, w.run(3), 0, 0, 0)
	if len(w.lines) > 0 {
		t.Error("calls that take no time have been sorted")
	}
	wantKeys(t, w.run(4), 30, 10, 10, 30)
}

func TestHastyCallDoesNotOverloadItsKey(t *testing.T) {
	for backlog, overloads := range map[call]bool{
		{Key: 50, Limit: time.Hour}: false, {Key: 51, Limit: time.Second}: false, {Key: 50, Limit: time.Second}: true,
	} {
		var w worker
		w.add(5, backlog)
		w.run(2)
		r := call{Key: 50, Limit: 900 * ms}.request(0)
		w.Add(Call{Request: r, Limit: 900 * ms}, w.now)
		refused, _ := w.Expire(900 * ms)
		if len(refused) != 1 || r.KeyOverloaded != overloads {
			t.Errorf("behind %+v, %d are refused; its key is overloaded: %v", backlog, len(refused), r.KeyOverloaded)
		}
	}
}

func TestEachCallLeavesOnceAndInItsKeysOrder(t *testing.T) {
	var w worker
	draw := rand.New(rand.NewPCG(1, 2))
	last := make(map[uint64]uint64)
	left := 0
	for step := 0; step < 30_000 || w.Len() > 0 || w.isRunning(); step++ {
		w.now += time.Duration(draw.IntN(3)) * ms
		switch x := draw.IntN(10); {
		case x < step/500%7 && step < 30_000:
			left += len(w.add(1, call{Key: draw.Uint64N(6), User: draw.Uint64N(4), Limit: time.Duration(draw.IntN(300)) * ms}))
		case x == 9:
			refused, _ := w.Expire(w.now)
			left += len(refused)
		case w.isRunning():
			w.End(w.now)
		case w.Len() > 0:
			next := w.NextSeq()
			r, _ := w.Begin(w.now)
			if r.Epoch != next || r.Epoch <= last[r.Gen] {
				t.Fatalf("call %d follows %d, and %d was announced", r.Epoch, last[r.Gen], next)
			}
			last[r.Gen] = r.Epoch
			left++
		}
	}
	if left != int(w.seq) || w.Len()+len(w.callers)+len(w.root.children) != 0 {
		t.Errorf("%d of %d have left %+v", left, w.seq, w.Queue)
	}
}

func BenchmarkCall(b *testing.B) {
	var q Queue
	var requests []*wire.Request
	for key := range uint64(8) {
		requests = append(requests, call{Key: key}.request(0))
	}
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		now := time.Duration(i) * time.Microsecond
		q.Add(Call{Request: requests[i%8], Seq: i, Limit: now + time.Second}, now)
		if q.Len() > 4 {
			q.Begin(now)
			q.End(now + time.Microsecond)
		}
	}
}
