package lots

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// ProviderEnv is a variable that, if set, has a node run Cards in place of a Shop. It is the URL of the payment provider.
const ProviderEnv = "LOTS_PROVIDER"

// Purchase says what a run of Buy does before it charges the card.
type Purchase struct {
	Reserves   bool // takes one CardItem from the stock
	Authorizes bool // asks the provider, so that the Undo needs the provider too
}

// CardItem is the key of the stock that Buy takes from.
const CardItem = "book"

// Buy is the workflow of make soak NAME=outage. Its key names the card.
var Buy = workflow.Workflow[Purchase, None]{Service: "orders", Name: "checkout"}

var authorize, void, charge = providerTask("authorize"), providerTask("void"), providerTask("charge")

func providerTask(name string) typed.Task[None, None] {
	return typed.Task[None, None]{Service: "orders", Name: name, Retry: typed.Retry{Tries: 3}}
}

// Cards returns the orders and the stock.
func Cards(provider string) []ringcore.Service {
	parts := []workflow.Part{Buy.By(onBuy)}
	for _, task := range []typed.Task[None, None]{authorize, void, charge} {
		parts = append(parts, task.By(func(ctx context.Context, run typed.Run, _ None) (None, error) {
			return None{}, callProvider(ctx, provider+"/"+task.Name, run)
		}))
	}
	return []ringcore.Service{workflow.Service("orders", parts...), typed.Service("stock", Restock.By(typed.Update(onRestock)))}
}

func onBuy(w *workflow.Run, p Purchase) (None, error) {
	if p.Reserves {
		if err := reserve(w, CardItem, 1); err != nil {
			return None{}, err
		}
	}
	if p.Authorizes {
		w.Undo(func() error { return workflow.Do(w, void, None{}).Err() })
		if err := workflow.Do(w, authorize, None{}).Err(); err != nil {
			return None{}, err
		}
	}
	if p.Reserves { // stands for the reversal of the charge, without which no bulk retry starts the run afresh
		w.Undo(func() error { return workflow.Call(w, Restock, CardItem, 0).Err() })
	}
	return workflow.Do(w, charge, None{}).Wait()
}

func callProvider(ctx context.Context, target string, run typed.Run) error {
	query := url.Values{"id": {run.ID}, "card": {run.Key}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	res, err := bankClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusPaymentRequired:
		return ErrRejected
	}
	return fmt.Errorf("the provider answers %s", res.Status)
}
