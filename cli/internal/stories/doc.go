// Package stories holds stories about an operator who restores, promotes and rehearses with the command line, as
// docs/operate shows it.
package stories
