// Package resize copies a node's slots into their children, for a ring with more partitions, while they serve.
//
// A [Split] has a parent for each slot. It starts the parent's tail, which collects all further writes. It
// then scans its records into one new file for each child, and from then on passes the tail on. A [Rule] says which
// children get a record. The children are stores of a second env.Env, which no vnode uses before the switch.
//
// One goroutine owns a Split, and waits for those that its methods start. The package sends nothing over the network,
// and never changes a parent.
package resize
