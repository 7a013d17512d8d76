package console_test

import (
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

type deposit struct {
	Amount int `json:"amount"`
}

// bank is a service whose command "later" parks a call if it overdraws the account.
func bank() ringcore.Service {
	var balances typed.Records[int]
	overdrawn := typed.NewError("overdrawn", 409)
	add := typed.Command[deposit, int]{Service: "bank", Name: "add"}
	methods := typed.Methods{
		add.By(func(tx *ringcore.Tx, d deposit) (int, error) {
			n, _, _ := balances.Get(tx, tx.Key())
			if n += d.Amount; n < 0 {
				return 0, typed.Permanent(overdrawn)
			}
			return n, balances.Put(tx, tx.Key(), n)
		}),
		typed.Command[deposit, bool]{Name: "later"}.By(func(tx *ringcore.Tx, d deposit) (bool, error) { return true, add.Send(tx, string(tx.Key()), d) }),
		typed.Query[struct{}, int]{Name: "balance"}.By(func(tx *ringcore.Tx, _ struct{}) (int, error) {
			n, _, err := balances.Get(tx, tx.Key())
			return n, err
		}),
	}
	return ringcore.Service{Name: "bank", New: func(ringcore.Partition) ringcore.Vnode { return methods }}
}

// TestConsoleService drives the page of a service, in a cluster without kv.
func TestConsoleService(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{bank()}})
	p := openBrowser(t).open(t, url(n))
	p.shows("All is well")
	p.count(`nav a[href="#/data"], nav a[href="#/buckets"]`, 0)
	p.visit("data")
	p.shows("this cluster does not run")
	p.click(find("a", "See its services"))
	p.click(find("a", "bank"))
	p.fill("input[name=key]", "ann/1")
	p.click(find("button", "Look"))
	p.quiet("a service")

	const looked, called = `[aria-label="Look at a key"] pre`, `[aria-label="Call a method"] .value`
	call := func(method, args string) {
		p.choose("method", "command "+method)
		p.until("the form is drawn", "new Promise(r => requestAnimationFrame(() => r(true)))")
		p.fill("textarea[name=args]", args)
		p.click(one(`[aria-label="Call a method"] button`))
	}
	call("add", `{"amount": -5}`)
	p.has(called, "overdrawn")
	p.forget() // the browser logs the answer 409
	for range 2 {
		ask(t, n, "v1/services/bank/later/ann/1", `{"amount":-30}`)
	}
	p.count(`[aria-label="Parked calls"] tbody tr`, 2)
	call("add", `{"amount": 77}`)
	p.has(called, "77")
	p.has(looked, "77")
	p.has(`[aria-label="Methods"]`, "overdrawn 1")
	p.accessible("a service")
	p.size(390, 844)
	p.until("it fits on a phone", "document.documentElement.scrollWidth <= 390")
	p.size(1280, 900)
	p.click(one(`[aria-label="Parked calls"] tbody button`))
	p.has(looked, "47")
	p.click(find("button", "Drop all…"))
	p.confirm("Drop")
	p.count(`[aria-label="Parked calls"]`, 0)
	p.click(find("button", "List them"))
	p.has(`[aria-label="Pending calls"]`, "There are none")
	p.click(find("button", "Pause…"))
	p.confirm("Pause")
	p.has("main", "incoming messages are paused since")
	ask(t, n, "v1/services/bank/later/ann/1", `{"amount":1}`)
	p.click(find("button", "Reload"))
	p.click(one(`[aria-label="Pending calls"] tbody button`))
	p.has(`[aria-label="Parked calls"]`, "parked by an operator")
	p.click(find("button", "Resume"))
	p.has("main", "none overdue")
	p.quiet("a service")
}
