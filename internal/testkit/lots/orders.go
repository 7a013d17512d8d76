package lots

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

const (
	// BankEnv is a variable that, if set, has a node run a Shop. It is the URL that takes the payments.
	BankEnv = "LOTS_BANK"
	// GiftsEnv is a variable that, if set, makes that the shop's second release.
	GiftsEnv = "LOTS_GIFTS"
)

// Order is the arguments of Checkout.
type Order struct {
	Item  string
	Count int
	Cents int
	// Undeliverable has it fail after its payment.
	Undeliverable bool
}

// Receipt is the result of Checkout.
type Receipt struct {
	Count int // with the gift, if there was one
}

// The methods of make soak NAME=orders. None has a guard against running twice, so that a repeat would show.
var (
	Checkout = workflow.Workflow[Order, Receipt]{Service: "orders", Name: "checkout"}
	Approve  = workflow.Signal[bool]{Service: "orders", Name: "approve"}
	Restock  = typed.Command[int, int]{Service: "stock", Name: "restock"} // adds or takes, and returns what is left

	ErrRejected = typed.NewError("rejected", 409)

	transfer = typed.Task[int, None]{Service: "orders", Name: "transfer", Timeout: 10 * time.Second}
	gifts    = workflow.Change{Name: "gifts"}
)

// Shop is a release of the services that take orders. The money ends in the wallet that is named like the item.
type Shop struct {
	Bank  string
	Gifts bool
}

// Services returns the orders and the stock.
func (s Shop) Services() []ringcore.Service {
	parts := []workflow.Part{Checkout.By(s.onCheckout), Approve, transfer.By(s.onTransfer)}
	if s.Gifts {
		parts = append(parts, gifts)
	}
	return []ringcore.Service{workflow.Service("orders", parts...), typed.Service("stock", Restock.By(typed.Update(onRestock)))}
}

func (s Shop) onCheckout(w *workflow.Run, o Order) (Receipt, error) {
	receipt := Receipt{Count: o.Count}
	if err := reserve(w, o.Item, o.Count); err != nil {
		return Receipt{}, err
	}
	if s.Gifts && w.Has(gifts) {
		if err := reserve(w, o.Item, 1); err != nil {
			return Receipt{}, err
		}
		receipt.Count++
	}
	approved, err := Approve.Next(w).Wait()
	if err != nil {
		return Receipt{}, err
	}
	if !approved {
		return Receipt{}, ErrRejected
	}
	if err := workflow.Do(w, transfer, o.Cents).Err(); err != nil {
		return Receipt{}, err
	}
	w.Undo(func() error { return workflow.Do(w, transfer, -o.Cents).Err() })
	if o.Undeliverable {
		return Receipt{}, ErrRejected
	}
	return receipt, workflow.Call(w, Credit, o.Item, PaymentOf(o.Cents)).Err()
}

func reserve(w *workflow.Run, item string, count int) error {
	w.Undo(func() error { return workflow.Call(w, Restock, item, count).Err() })
	return workflow.Call(w, Restock, item, -count).Err()
}

func onRestock(_ *ringcore.Tx, left *int, count int) (int, error) {
	*left += count
	return *left, nil
}

var bankClient = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}

func (s Shop) onTransfer(ctx context.Context, run typed.Run, cents int) (None, error) {
	query := url.Values{"id": {run.ID}, "order": {run.Key}, "cents": {strconv.Itoa(cents)}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Bank+"?"+query.Encode(), nil)
	if err != nil {
		return None{}, err
	}
	res, err := bankClient.Do(req)
	if err != nil {
		return None{}, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return None{}, fmt.Errorf("the bank says %s", res.Status)
	}
	return None{}, nil
}
