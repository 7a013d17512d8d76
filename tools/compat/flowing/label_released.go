//go:build released

package main

import "github.com/ringcore/ringcore/workflow"

// label does nothing, since the program got its labels later.
func label(*workflow.Run, string, string) {}
