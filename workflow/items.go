package workflow

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/workflow/internal/batch"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file lets the node list and drop the waiting items of batches like pending tasks.

type itemFilter runcalls.Filter

// SelectKeys returns the runs that may have an open batch.
func (f itemFilter) SelectKeys(tx *ringcore.Tx) (keys []string, _ runcalls.Items, known bool) {
	if f.Key != "" {
		return []string{f.Key}, runcalls.Items{}, true
	}
	keys, known = keysOf(tx, func(c roster.Class) bool { return c.Busy })
	return keys, runcalls.Items{}, known
}

// ScanKeys finds the same runs without a roster.
func (f itemFilter) ScanKeys(tx *ringcore.Tx, from []byte, visit func(key []byte, worthReading bool) bool) {
	scanRuns(tx, from, func(header []byte) bool {
		head := record.ParseHead(header)
		return head.Busy || head.State == nil // ReadKey reports the damage
	}, visit)
}

// ReadKey returns the waiting items of the key's run that f selects.
func (f itemFilter) ReadKey(tx *ringcore.Tx, key []byte) (list runcalls.Items, found bool, _ error) {
	store, found := record.OpenOf(tx, key)
	if !found {
		return list, false, tx.Err()
	}
	pump := batch.Pump{Run: store.Run(tx.Service())}
	for _, s := range store.LoadSteps() {
		if s.Kind == record.EachStep && s.Progress == record.StepOpen && selects(f.Task, s.Name) {
			pump.ListWaiting(s.LoadBatchOf(&store), runcalls.Filter(f), &list)
		}
	}
	return list, len(list.Earliest)+list.More > 0, tx.Err()
}

func (s *service) onDropItem(tx *ringcore.Tx, at runcalls.Address) (none, error) {
	tx.UseReserve()
	dropped := false
	err := s.batchTurn(tx, at.Batch, func(t *turn, b *record.Batch) { dropped = t.pump().Drop(b, at) })
	if err == nil && !dropped {
		err = ringcore.Errorf(ringcore.CodeNotFound, "the item %s has been tried since it was listed: drop it again", at.ID())
	}
	return none{}, err
}
