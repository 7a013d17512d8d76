//go:build linux && released

package main

import "github.com/ringcore/ringcore/workflow"

// The release has neither labels nor Find. Its build only runs nodes.

func label(*workflow.Run, string) {}

var findRare scan
