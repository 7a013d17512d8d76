// Package files holds stories, run in the simulator, of data directories whose files are damaged, missing, old or
// another node's. TestSweep tries each kind of file with each kind of harm.
package files
