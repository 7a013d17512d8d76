package matrix

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has the part of orders that searches for a customer's checkouts. A search may fail during a disturbance, but one
// that answers has each checkout that had started, once, and no other run.

const customers = 4

func customerOf(checkout int) string { return fmt.Sprint("customer ", checkout%customers) }

// searches is what those during the trial have shown.
type searches struct {
	mu    sync.Mutex
	wrong []error
}

// errMisfound is the error of a search that has answered wrongly.
var errMisfound = errors.New("a search has answered wrongly")

func (o *orders) searchAtRandom() {
	if _, err := o.search(customerOf(o.rand.IntN(customers))); errors.Is(err, errMisfound) {
		o.searches.mu.Lock()
		defer o.searches.mu.Unlock()
		o.searches.wrong = append(o.searches.wrong, err)
	}
}

// search returns the customer's checkouts by their keys.
func (o *orders) search(customer string) (map[string]workflow.Status, error) {
	started := o.acknowledgedCheckouts(customer)
	var items []typed.Item[workflow.Status]
	err := o.call(func(ctx context.Context, on *node.Node) (err error) {
		items, err = workflow.Find(checkout.Service).All(ctx, on, workflow.Search{Labels: map[string]string{"customer": customer}})
		return err
	})
	if err != nil {
		return nil, err
	}
	found := make(map[string]workflow.Status)
	for _, it := range items {
		var number int
		_, _ = fmt.Sscanf(it.Key, "checkout %d", &number) // else the keys differ
		if _, isTwice := found[it.Key]; isTwice || it.Key != checkoutKey(number) || customerOf(number) != customer {
			return nil, fmt.Errorf("%w: %s has %q too", errMisfound, customer, it.Key)
		}
		found[it.Key] = it.Value
	}
	for _, number := range started {
		if _, has := found[checkoutKey(number)]; !has {
			return nil, fmt.Errorf("%w: %s lacks checkout %d", errMisfound, customer, number)
		}
	}
	return found, nil
}

func (o *orders) acknowledgedCheckouts(customer string) (numbers []int) {
	o.checkouts.mu.Lock()
	defer o.checkouts.mu.Unlock()
	for number, order := range o.checkouts.orders {
		if order.answer == acknowledged && customerOf(number) == customer {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// judgeSearches also wants each checkout that has ended to have its last stage.
func (o *orders) judgeSearches(cs *complaints) {
	for _, err := range o.searches.wrong {
		cs.add(isWrong, "%v", err)
	}
	for i := range customers {
		var found map[string]workflow.Status
		err := o.await(func() (err error) {
			found, err = o.search(customerOf(i))
			if errors.Is(err, errMisfound) {
				cs.add(isWrong, "%v", err)
				return nil
			}
			return err
		})
		if err != nil {
			cs.add(isStuck, "the checkouts of %s cannot be found: %v", customerOf(i), err)
		}
		for key, run := range found {
			if want, ended := lastStages[run.State]; ended && run.Labels["stage"] != want {
				cs.add(isWrong, "%s has %s with the labels %q", key, run.State, run.Labels)
			}
		}
	}
}

var lastStages = map[workflow.State]string{workflow.Completed: "paid", workflow.Failed: "undone"}
