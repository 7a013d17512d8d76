package calls

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestExpiryFollowsItsTaskAndGoesWithIt(t *testing.T) {
	const deadline = 5_000_000
	h := hiddentest.New()
	store := Store{Tx: h.Tx(), Partitions: 8}
	options := taskcall.Options{Within: time.Second, Deadline: time.UnixMicro(deadline)}
	head := header.Header{Marks: header.OfTask, Envelope: header.Envelope{Name: []byte("n")}, Queue: []byte("q"), Options: options.Encode()}
	task := &Call{Lane: hidden.Tasks, Time: 1, Owner: hidden.Owner{Key: []byte("a")}, Kind: Task, Body: head.Call("job", nil)}
	wantExpiries := func(want int) {
		t.Helper()
		found := 0
		must(t, eachHere(store.Scan, func(c *Call) {
			if key, isExpiry := c.ExpiringKey(); isExpiry {
				found++
				if c.Time != deadline || !bytes.Equal(key, task.RecordKey()) {
					t.Errorf("an expiry at %d leads to %q", c.Time, key)
				}
			}
		}))
		if found != want || !store.Has(string(task.RecordKey())) {
			t.Errorf("a task in %q has %d expiries, or is gone", task.Lane, found)
		}
	}
	move := func(to hidden.Lane, due uint64) {
		_, _, err := store.Take(task.RecordKey())
		must(t, err)
		task.Lane, task.Time = to, due
		must(t, store.Put(task))
	}
	must(t, store.Put(task))
	wantExpiries(1)
	move(hidden.Queue, deadline)
	wantExpiries(1)
	move(hidden.Parked, 2)
	wantExpiries(0)
	move(hidden.Tasks, 3)
	wantExpiries(1)
	if counts := store.Counts(); counts.Tasks != 1 || counts.Timers != 0 {
		t.Errorf("the counts are %+v", counts)
	}

	head.Envelope.Canceled, head.Envelope.Expired = true, true
	open := task.Body
	task.Body = head.Call("job", nil)
	move(hidden.Tasks, 3)
	wantExpiries(0)
	_, _, err := store.TakeTask(task.Owner, "n")
	must(t, err)
	wantOnlyCounts(t, h)

	task.Body = open
	must(t, store.Put(task))
	must(t, store.Purge(task.Owner, func(*Call) {}))
	wantOnlyCounts(t, h)
}
