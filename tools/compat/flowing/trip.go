//go:build !released

package main

import (
	"errors"

	"github.com/ringcore/ringcore/workflow"
)

// onTrip has two branches. Each adds a cent, waits for a word, and adds ten cents. It returns the words.
func onTrip(w *workflow.Run, _ none) (words string, _ error) {
	leg := func() (none, error) {
		if err := workflow.Call(w, add, w.Key(), 1).Err(); err != nil {
			return none{}, err
		}
		said, err := word.Next(w).Wait()
		words += said
		return none{}, errors.Join(err, workflow.Call(w, add, w.Key(), 10).Err())
	}
	there, back := workflow.Go(w, "there", leg), workflow.Go(w, "back", leg)
	err := errors.Join(there.Err(), back.Err())
	return words, err
}
