// Package failures holds stories, run in the simulator, of nodes that crash, hang, are disconnected or lose data.
package failures
