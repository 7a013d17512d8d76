// Package txn coordinates the transactions of the key/value service, in a node or in a client.
// Programs use it through the Transact methods of packages client and kv.
//
// A transaction has a part for each bucket and partition that it touches. One part is one command.
// Several use two-phase commit:
//
//  1. Each part is prepared: its keys are locked and its writes saved. The first part's lock, the
//     primary lock, is taken before the others, which refer to it. [Stages] may then add steps.
//  2. One command applies the first part and turns the primary lock into a commit record.
//  3. The other parts are applied. Then the commit record is discarded.
//
// The coordinator keeps nothing durable. If it dies, a [Resolver] completes a transaction that has a
// commit record, and aborts any other by removing its primary lock.
package txn
