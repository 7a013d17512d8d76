//go:build released

package main

import (
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

var ask typed.Methods

// onHelpdesk is what the workflow was before it got its requests.
func onHelpdesk(w *workflow.Run, _ none) (string, error) { return word.Next(w).Wait() }
