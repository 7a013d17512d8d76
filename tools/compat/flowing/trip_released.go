//go:build released

package main

import "github.com/ringcore/ringcore/workflow"

// onTrip is what the workflow was before it got its branches.
func onTrip(w *workflow.Run, _ none) (string, error) {
	if err := workflow.Call(w, add, w.Key(), 1000).Err(); err != nil {
		return "", err
	}
	return word.Next(w).Wait()
}
