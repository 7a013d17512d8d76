//go:build !released

package main

import "github.com/ringcore/ringcore/workflow"

func label(w *workflow.Run, name, value string) { w.Label(name, value) }
