package calls

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestBriefListingSkipsOnlyDistantTimers(t *testing.T) {
	const kept = 2000
	p := hiddentest.New()
	store := Store{Tx: p.Tx(), Partitions: 8}
	in := func(d time.Duration) uint64 { return hidden.Time(p.Clock.Add(d)) }
	k := hidden.Owner{Key: []byte("k")}
	all := []Call{
		{Lane: hidden.Outbox(1, 2), Owner: k, Kind: Message},
		{Lane: hidden.Parked, Owner: k, Kind: Timer, Name: "parked"},
		{Lane: hidden.Tasks, Owner: k, Kind: Task},
		{Lane: hidden.Queue, Time: in(time.Second), Owner: k, Kind: Timer, Name: "soon"},
		{Lane: hidden.Queue, Time: in(4 * time.Minute), Owner: k, Kind: Result, Tries: 9},
		{Lane: hidden.Queue, Time: in(time.Second), ID: in(time.Hour), Owner: k, From: []byte("a sender"), Kind: Chore},
		{Lane: hidden.Queue, Time: in(time.Hour), Owner: k, From: []byte("a sender"), Kind: Message, Tries: 1},
		{Lane: hidden.Queue, Time: in(30 * time.Hour), Owner: k, Kind: Task, Tries: 1},
		{Lane: hidden.Queue, Time: in(40 * time.Hour), Owner: k, Kind: Timer, Name: "late"},
		{Lane: hidden.Queue, Time: in(20 * time.Hour), Owner: hidden.Owner{Bucket: "b", Key: k.Key}, Kind: Timer, Name: "late"},
	}
	for i := range kept {
		due := in(time.Duration(i) * 20 * time.Second)
		all = append(all, Call{Lane: hidden.Queue, Time: due, Owner: hidden.Owner{Key: fmt.Append(nil, i)}, Kind: Timer, Name: "forget"})
	}
	for i := range all {
		if err := store.Put(&all[i]); err != nil {
			t.Fatal(err)
		}
	}
	list := func(body []byte) (keys []string, total, failed int) {
		err := store.List(p.Ascend, body, nil, func(it *wire.Item) error {
			keys = append(keys, string(it.Key))
			if n, ok := Omitted(it); ok {
				total += n
				return nil
			}
			c, err := Parse(it.Key, it.Value)
			total++
			failed += min(c.Tries, 1)
			return err
		})
		if err := errors.Join(err, store.Tx.Err()); err != nil || !slices.IsSorted(keys) {
			t.Fatalf("an error, or items out of order: %v", err)
		}
		return keys, total, failed
	}
	want, _, _ := list(Listing(false, k.Key))
	p.Scanned = 0
	if got, _, _ := list(BriefListing(k.Key)); len(got) != 8 || !slices.Equal(got, want) {
		t.Errorf("the key has the calls\n%q, want\n%q", got, want)
	}
	if _, total, failed := list(BriefListing(nil)); total != kept+8 || failed != 3 || p.Scanned > kept/4 {
		t.Errorf("%d calls, of which %d have failed; %d records were read", total, failed, p.Scanned)
	}
	store.Tx.Delete(stateKey) // as a resize does
	if _, total, _ := list(BriefListing(nil)); total != kept+8 {
		t.Errorf("%d calls without the partition's counts", total)
	}
}
