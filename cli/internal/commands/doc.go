// Package commands puts the command line together from its subjects, and writes its reference.
package commands
