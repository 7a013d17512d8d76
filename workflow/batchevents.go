package workflow

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/batch"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the turns of a batch. They call the function only when the batch has ended.

func (t *turn) pump() batch.Pump { return batch.Pump{Run: t.Run, Methods: t.service.code.Methods} }

// batchTurn applies an event to the batch of a tag, if that is still open, and moves it on.
func (s *service) batchTurn(tx *ringcore.Tx, tag string, event func(*turn, *record.Batch)) error {
	t := s.open(tx)
	if t == nil {
		return tx.Err()
	}
	each := t.Store.LoadStep(record.ParseTag(tag).Index)
	if each == nil || each.Done() || t.Header.Tag(each) != tag {
		return tx.Err()
	}
	b := each.LoadBatch(tx)
	event(t, b)
	if each.Progress == record.StepCanceling || b.Unfinished() == 0 { // further items get no priority over other runs
		tx.UseReserve()
	}
	t.pump().Advance(b)
	switch {
	case !each.Done():
		return tx.Err()
	case slices.Contains(t.Header.Waiting, each.Index):
		return t.advance()
	}
	return t.Store.Save()
}

func (s *service) onPump(tx *ringcore.Tx, tag string) (none, error) {
	return none{}, s.batchTurn(tx, tag, func(_ *turn, b *record.Batch) { b.Pass.Timer = 0 })
}

func (s *service) onTried(tx *ringcore.Tx, tried typed.Tried) (none, error) {
	tag, digits, _ := strings.Cut(tried.Tag, "/")
	item, err := strconv.Atoi(digits)
	if err != nil {
		return none{}, typed.Permanent(err)
	}
	return none{}, s.batchTurn(tx, tag, func(t *turn, b *record.Batch) { t.pump().TakeOutcome(b, item, &tried) })
}
