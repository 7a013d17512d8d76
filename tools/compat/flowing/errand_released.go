//go:build released

package main

import "github.com/ringcore/ringcore/workflow"

// onErrand is what the workflow was before it got its options and its batch.
func onErrand(w *workflow.Run, _ none) (string, error) { return workflow.Do(w, fetch, none{}).Wait() }
