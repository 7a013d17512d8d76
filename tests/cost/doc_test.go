// Package cost counts the commits, changed records and allocations of each kind of work, and holds them to a budget.
// Unlike times, these counts do not depend on the machine.
package cost
