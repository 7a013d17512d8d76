// Package waiting is the model that all queues of a node share: who is asking, how long a request may wait, and who
// gives way. It is pure: times are arguments, and nothing is safe for concurrent use.
//
// # The problem
//
// A request may have to wait for a link, a commit log, a flush, its partition's worker, or a place and memory for its
// handler. Each of these is shared by all services, keys and callers. A queue that is simply first in, first out lets
// one of them fill it. Then everybody waits until just before the deadline, the work is done for callers who have left,
// and the useful work falls to nothing. A queue with a fixed limit for each key avoids that, but refuses bursts on a
// node that is idle.
//
// # The invariants
//
//  1. A request is classified once, where it enters a node. Package classify gives it a [Ticket], which names its service,
//     caller, method and key, has its deadline, and says whether it may be refused. One caller is an end user, or else a
//     connection. All callers in the node's own process, those of HTTP and Redis too, are one connection.
//  2. Nobody is refused while there is room. A queue refuses a request only when it is full, or when the request would
//     not end in time: see [Ticket.BeginBy]. An idle queue refuses nothing that has any time left. A refused request has
//     done nothing, and its caller is told so in time.
//  3. When something is short, whoever holds most of it gives way. What can be taken back is taken from them: a position
//     in a queue, a snapshot. A running handler cannot be stopped, so what handlers hold is handed out by [Shares], which
//     always leaves some for others.
//  4. Work that is past its deadline is stopped where it can be, and counts against nobody else: see [Ticket.Overdue].
//  5. The commands of one key run in the order in which they came, whatever they have waited for.
//  6. A request whose refusal would do harm never gives way: see [Ticket.MustRun].
//
// # The queues
//
// The resources differ, so each queue has its own algorithm. A command meets them in this order:
//
//	resource                   package               order                     what it needs after the wait
//	a link or commit log       platform/backlog      fair, by bytes            three crossings of the link
//	the partition's worker     host's fairqueue      fair, by time used        the recent run time of its key
//	the rate of flushes        host's diskqueue      by arrival, for a second  unknown; see [Ticket.Guess]
//
// A query whose handler may be slow waits in the host's querypool instead. It serves keys round-robin, and a query needs
// the recent run time of its method. The snapshots that such queries read are in the host's package undo.
//
// Two limits lie before the node, where there is no ticket yet, and use only [ShareFactor]: a key's share of a
// connection in the Go client, and an end user's share of the public port in httpguard.
//
// # An example
//
// A node has 4,096 places for queries. The database behind the method "price" of the service "shop" dies. Its handlers
// hang, while one program keeps calling it for many keys, 1,000 times a second with a deadline of 5 s.
//
// [Shares] counts each place against four accounts: the call's service, caller, method and key. A call gets a place while
// the mean of its four accounts is below three times the free places ([ShareFactor]).
//
// The first 3,277 calls get a place at once, because nobody else wants one. Then service, caller and method of a further
// call hold 3,277 places each, and its key next to none. The mean is three times the 819 that are free, so it waits. A
// call of another method has only two such accounts, and one of another service none, so these begin at once. After 5 s
// the first calls are overdue. They are answered, their reads fail, and their places are free again. Their goroutines
// still hang, but count only against "price" and their keys. By then package contain has noticed that the method hangs,
// and refuses its further calls.
//
// # The constants
//
// Each constant's comment says where it comes from: [ShareFactor] and [CommitTime] here, and the sizes of the queues in
// their packages. After a change, make compat NAME=loads shows whether any caller fares worse than with the last
// release, and make bench NAME=neighbours whether an overload still falls on its cause.
package waiting
