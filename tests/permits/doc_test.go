// Package permits has an exhaustive model of the protocol behind Limit.AtOnce, which docs/maintainers/protocols/tasks.md
// proves. It runs no product code: the stories of tests/applications and the matrix do that.
//
// The limit is 1. One try after another runs on a node, and one on a worker, whose lease is longer. Any message may be lost, or
// delayed for ever, so all cuts are covered. Elections, restarts, resizes and losses of records come at any time and in any
// number. The home's log counts as linearizable, since package consensus has a model of its own.
//
// It leaves out rates, the margins that cover clocks and slow functions, and the faults of the old protocol, which it takes for
// a sound keeper that never forgets its wait. It also leaves out claims that change a lease, the numbers of lost replies, and a
// second upgrade. A loss begins the home's wait in the same step, while the code has to notice it first.
package permits
