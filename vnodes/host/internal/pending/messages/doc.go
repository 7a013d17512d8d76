// Package messages carries a command from one key to another, exactly once and in order.
//
// A message waits in its sender's outbox for the target's partition. The sender's [Dispatch] picks a [Batch], the target runs
// it in [Deliver] and replies with a [Receipt], and the sender's next dispatch deletes what has run. The outbox's head and the
// target's inbox each hold the number of the last message.
//
// A message runs exactly once, and in order, because of three rules. None of them reads a clock.
//
//  1. The messages of an outbox get rising numbers, counted from its head. A message that may have been sent keeps its
//     number: the head only moves over messages that have run, and while an outbox is listed under hidden.SendingKey,
//     nothing is put before a message of a batch or taken from before it. So every leader gives it the same one.
//  2. Every batch begins with the oldest message. The target runs only numbers above its inbox, and raises that in the
//     same command. So a batch may be lost, repeated or late.
//  3. An outbox's numbers begin above its target's inbox. That can outlive the sender, as when a service is removed and
//     added again. So an outbox without a head first asks for the inbox, in a greeting.
//
// A resize or a restore into another cluster drops heads and inboxes alike, at a moment when no message that has run is
// still in its outbox. Numbers follow the IDs, which follow the time, only because older releases send no greeting.
//
// The functions run inside a command. They do no I/O and start no goroutine: package deferred sends the batches.
package messages
