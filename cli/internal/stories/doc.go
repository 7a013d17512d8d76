// Package stories holds stories about an operator who restores, promotes, rehearses and releases with the command line,
// as the manual shows it.
package stories
