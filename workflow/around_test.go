package workflow_test

import (
	"context"
	"testing"

	"github.com/ringcore/ringcore/typed"
)

func TestAroundWrapsEachTryOfStepsAndItems(t *testing.T) {
	type bonus struct{}
	around := typed.Around(func(ctx context.Context, run typed.Run, task string, next func(context.Context) error) error {
		switch run.Attempt {
		case 1:
			panic("the first try of " + task)
		case 2:
			return nil
		}
		return next(context.WithValue(ctx, bonus{}, 10))
	})
	work := func(ctx context.Context, run typed.Run, _ int) (int, error) {
		return ctx.Value(bonus{}).(int) + run.Attempt, nil
	}
	tell(t, 1, insists, func(_ *testing.T, s story) {
		s.start("step", 1)
		s.start("batch", 2)
		s.wantResult("step", 13, nil)
		s.wantResult("batch", 26, nil)
	}, around, insist.By(work))
}
