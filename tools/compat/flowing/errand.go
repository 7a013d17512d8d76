//go:build !released

package main

import (
	"cmp"
	"strings"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// onErrand fetches with options. Its key says whether it does so in a batch, and whether its time is brief.
func onErrand(w *workflow.Run, _ none) (string, error) {
	options := typed.TaskOptions{Within: time.Hour, Retry: typed.Retry{For: typed.Forever, Factor: 1}}
	if strings.HasPrefix(w.Key(), "brief") {
		options.Within = 8 * time.Second
	}
	if !strings.HasPrefix(w.Key(), "batch") {
		return workflow.Do(w, fetch.With(options), none{}).Wait()
	}
	outcomes, err := workflow.Each(w, fetch.With(options), []none{{}}, workflow.Pace{})
	return outcomes[0].Value, cmp.Or(err, outcomes[0].Err)
}
