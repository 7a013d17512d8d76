// Package recovery decides whether a failed or held run can go on, and at which steps. A [Planner] reads the journal and a
// dry replay, and returns a [Plan]. It stores nothing.
package recovery
