// Package sealed marks exported interfaces that only this module implements. They can gain methods without breaking
// a program.
package sealed

// Interface is embedded in such an interface.
type Interface interface{ sealed() }

// Mark is embedded in its implementation.
type Mark struct{}

func (Mark) sealed() {}
