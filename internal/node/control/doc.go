// Package control does what operators ask of a cluster: it stages and commits plans, drains nodes, begins repairs,
// changes buckets, limits and users, and pauses, parks and drops deferred calls.
//
// A [Control] checks what the metadata cannot know, such as whether a member answers, and then proposes a command. It
// keeps no state.
package control
