package expiry

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

const SweepChunk = sweepChunk

func Survey(ctx context.Context, v *slot.Vnode, end time.Time) error {
	return slot.StateOf[sweeper](v).survey(ctx, time.Now(), end)
}

func SurveySlice(ctx context.Context, v *slot.Vnode) error {
	_, err := slot.StateOf[sweeper](v).surveySlice(ctx, v.Store.Schedule(), time.Now())
	return err
}
