package console_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// rooms is a service whose command "open" gives a key a state, a map, a timer and a message that fails for good.
func rooms() ringcore.Service {
	type room struct{ Topic string }
	lines := typed.Map[string]{Name: "lines"}
	sweep := typed.Command[string, bool]{Service: "rooms", Name: "sweep"}
	open := typed.Command[string, bool]{Service: "rooms", Name: "open"}
	return typed.Service("rooms",
		sweep.By(func(_ *ringcore.Tx, topic string) (bool, error) {
			return false, typed.Permanent(errors.New("no broom for " + topic))
		}),
		open.By(typed.Update(func(tx *ringcore.Tx, r *room, topic string) (bool, error) {
			r.Topic = topic
			for i := range 23 {
				tx.Fail(lines.Put(tx, fmt.Sprintf("<b>%02d", i), fmt.Sprint("line ", i)))
			}
			return true, errors.Join(sweep.At(tx, "nightly", tx.Now().Add(time.Hour), topic), sweep.Send(tx, string(tx.Key()), topic))
		})))
}

// TestConsoleKey looks at all that a key of a service has.
func TestConsoleKey(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{rooms()}})
	p := openBrowser(t).open(t, url(n)+"#/service?name=rooms&key=hall/1")
	p.shows("The key has no state")
	ask(t, n, "v1/services/rooms/open/attic", `"dust"`)
	ask(t, n, "v1/services/rooms/open/hall/1", `"tea"`)

	const entries, parked = `[aria-label="Map lines"] tbody tr`, `section[aria-label="Parked calls of the key"] tbody tr`
	p.has(".stored-state", `"Topic": "tea"`)
	p.count(entries, 20)
	p.click(find("button", "Next entries"))
	p.count(entries, 3)
	p.has(entries, "line 22")
	p.has(entries, "<b>22")
	p.count(`[aria-label="Parked calls"] tbody tr`, 2)
	p.has(parked, "no broom for tea")
	p.count(parked, 1)
	p.click(find("button", "Look"))
	p.has(`[aria-label="Pending calls of the key"]`, "nightly")
	p.count(entries, 20)
	p.accessible("a key")
	p.size(390, 844)
	p.until("it fits on a phone", "document.documentElement.scrollWidth <= 390")
	p.size(1280, 900)
	p.click(one(parked + " button.danger"))
	p.confirm("Drop")
	p.count(parked, 0)
	p.count(`[aria-label="Parked calls"] tbody tr`, 1)
	p.quiet("a key")
}
