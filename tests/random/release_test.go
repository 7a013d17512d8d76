package random

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// The hotel service has two releases. Both count a guest's visits. The second also counts a credit, in fields that
// the first does not know.

const (
	hotelName = "hotel"
	hotelKeys = 8
)

type (
	oldTally struct{ Visits int }
	newTally struct{ Visits, Credit int }
)

// guest is the record of a key. It has the same tally in each kind of place, and so has the entry of a map.
type guest[T any] struct {
	Card  T
	Rooms map[string]T
}

var (
	visit  = typed.Command[none, newTally]{Service: hotelName, Name: "visit"}
	stored = typed.Query[none, []newTally]{Service: hotelName, Name: "stored"}
)

func oldHotel() ringcore.Service {
	return hotel(func(t *oldTally) newTally {
		t.Visits++
		return newTally{Visits: t.Visits}
	})
}

func newHotel() ringcore.Service {
	return hotel(func(t *newTally) newTally {
		t.Visits++
		t.Credit++
		return *t
	})
}

func hotel[T any](count func(*T) newTally) ringcore.Service {
	var guests typed.Records[guest[T]]
	stays := typed.Map[T]{Name: "stays"}
	onVisit := func(tx *ringcore.Tx, _ none) (newTally, error) {
		g, _, guestErr := guests.Get(tx, tx.Key())
		stay, _, stayErr := stays.Get(tx, "last")
		if err := errors.Join(guestErr, stayErr); err != nil {
			return newTally{}, err
		}
		room := g.Rooms["first"]
		count(&room)
		count(&stay)
		g.Rooms = map[string]T{"first": room}
		reply := count(&g.Card)
		return reply, errors.Join(guests.Put(tx, tx.Key(), g), stays.Put(tx, "last", stay))
	}
	onStored := func(tx *ringcore.Tx, _ none) ([]newTally, error) {
		var g guest[newTally]
		var stay newTally
		record, _ := tx.Get(tx.Key())
		entry, _ := tx.Map(stays.Name).Get([]byte("last"))
		err := errors.Join(json.Unmarshal(record, &g), json.Unmarshal(entry, &stay))
		return []newTally{g.Card, g.Rooms["first"], stay}, err
	}
	return testcluster.Service(hotelName, 0, typed.Methods{visit.By(onVisit), stored.By(onStored)})
}

// credits is the highest credit that was acknowledged for each key.
type credits struct {
	mu    sync.Mutex
	acked [hotelKeys]int
}

func (r *run) visit(at *node.Node, key int) error {
	r.credits.mu.Lock()
	before := r.credits.acked[key]
	r.credits.mu.Unlock()
	got, err := visit.Do(r.t.Context(), at, fmt.Sprint(key), none{})
	if err != nil || got.Credit == 0 { // the first release has answered
		return err
	}
	if got.Credit <= before {
		r.t.Errorf("guest %d had the credit %d, and has %d after another visit", key, before, got.Credit)
	}
	r.credits.mu.Lock()
	defer r.credits.mu.Unlock()
	r.credits.acked[key] = max(r.credits.acked[key], got.Credit)
	return nil
}

// addField rolls out the second release node by node, and takes it back, perhaps under faults.
func (r *run) addField() {
	for _, release := range []ringcore.Service{newHotel(), oldHotel()} {
		all := services()
		all[slices.IndexFunc(all, func(s ringcore.Service) bool { return s.Name == hotelName })] = release
		for _, i := range r.rand.Perm(len(r.Members())) {
			r.c.Restart(r.Members()[i], testcluster.Services(all...))
			if r.rand.IntN(4) == 0 {
				r.fault()
			}
			r.visitAll()
			r.EndFaults()
		}
		for key := range hotelKeys { // now surely at this release
			r.insist("visit", func(at *node.Node) error { return r.visit(at, key) })
		}
	}
	r.wantCreditsKept()
}

// visitAll visits each key once within a few seconds. The calls may fail.
func (r *run) visitAll() {
	var visits sync.WaitGroup
	for key := range hotelKeys {
		at, wait := r.running(), testcluster.Between(r.rand, time.Millisecond, 3*time.Second)
		if at != nil {
			visits.Go(func() {
				time.Sleep(wait)
				_ = r.visit(at, key)
			})
		}
	}
	visits.Wait()
}

// wantCreditsKept checks what is stored against what was acknowledged. No visit is under way.
func (r *run) wantCreditsKept() {
	for key, acked := range r.credits.acked {
		if acked == 0 { // no release has gone out
			continue
		}
		var places []newTally
		r.insist("read the credits", func(at *node.Node) (err error) {
			places, err = stored.Do(r.t.Context(), at, fmt.Sprint(key), none{})
			return err
		})
		if places[0].Credit < acked || len(slices.Compact(slices.Clone(places))) > 1 {
			r.t.Errorf("guest %d was acknowledged the credit %d, and has %+v", key, acked, places)
		}
	}
}
