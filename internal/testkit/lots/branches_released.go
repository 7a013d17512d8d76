//go:build released

package lots

import "github.com/ringcore/ringcore/workflow"

// branchFlows lets this package compile in the checkout of a release that lacks branches.
func branchFlows() []workflow.Part { return nil }
