// Package event declares the timers and messages that bring an event to a run. Their names and arguments are stored in
// pending calls, so they cannot change. Package workflow has their handlers.
package event
