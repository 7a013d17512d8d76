//go:build !released

package main

import "github.com/ringcore/ringcore/workflow"

var ask = workflow.Request[string, string]{Service: "orders", Name: "ask"}

// onHelpdesk answers each request once it has got a word.
func onHelpdesk(w *workflow.Run, _ none) (string, error) {
	for {
		r, err := ask.Next(w).Wait()
		if err != nil {
			return "", err
		}
		said, err := word.Next(w).Wait()
		r.Reply(w, r.Args+said, err)
	}
}
