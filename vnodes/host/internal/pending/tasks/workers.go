package tasks

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// The token of a worker's try follows from what the worker has sent, so it proves nothing until a record is found to have
// it. Only a stand-in writes such a claim.

func (t Try) onWorker() bool { return calls.Claim{Token: t.Token}.OnWorker() }

// Claimed returns a copy of the task that has the claim of a worker's try, also if it has been cancelled since.
func Claimed(store calls.Store, try Try) (_ calls.Call, found bool, _ error) {
	key := try.Key
	if !store.Has(string(key)) {
		task, err := calls.ParseKey(key)
		if err != nil {
			return task, false, err
		}
		key = store.CanceledKey(&task)
	}
	if key == nil {
		return calls.Call{}, false, store.Tx.Err()
	}
	value, _ := store.Tx.Get(key)
	if calls.ClaimOf(value).Token != try.Token {
		return calls.Call{}, false, store.Tx.Err()
	}
	c, err := calls.ParseCopy(key, value)
	return c, err == nil, err
}

func checkClaim(store calls.Store, try Try) (receipt Receipt, _ error) {
	_, found, err := Claimed(store, try)
	if found || err != nil {
		return receipt, err
	}
	receipt.Fenced = []uint64{try.Token}
	_, receipt.Lost, err = store.WithLostTry(try.Key, try.Token)
	return receipt, err
}

// serve takes a late success only from the task's LostTry. The result waits in the queue, so it obeys a pause.
func (l *LateSuccess) serve(store calls.Store, try Try) (Receipt, error) {
	c, found, err := store.WithLostTry(try.Key, try.Token)
	switch {
	case !found:
		return Receipt{}, err
	case l.Fetch:
		return Receipt{Lost: true, Task: c.Body}, nil
	}
	step := Step{Outcomes: []Outcome{{Task: c, Token: try.Token, Succeeded: true, Then: l.Then}}}
	return Receipt{}, step.StoreOutcomes(store)
}

// unclaimCanceled removes the claim that a cancel has kept for a worker's try, which has now failed. The task's next try then
// makes the command that takes its failure.
func unclaimCanceled(store calls.Store, try Try) error {
	c, found, err := Claimed(store, try)
	if !found {
		return err
	}
	if _, _, err := store.Take(c.RecordKey()); err != nil {
		return err
	}
	return store.Put(&c)
}
