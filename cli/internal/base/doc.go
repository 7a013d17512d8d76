// Package base is what all commands share: the global flags, settings and contexts, the client of the HTTP API,
// errors with their exit codes and hints, and output to pipes and terminals.
//
// Each sibling package has the commands of one subject. They import base, and not each other.
package base
