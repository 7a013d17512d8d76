// Package backlog shares a full link or commit log between its users.
//
// A connection is first in, first out, so whatever is queued on it delays all that follows, and can no longer be refused.
// Its [Window] therefore admits only as much as keeps it busy. Further commands wait in a [Queue] before they run.
// There keys and callers take turns, and a command that cannot finish in time is refused without having done anything.
package backlog
