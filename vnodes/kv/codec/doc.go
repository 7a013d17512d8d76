// Package codec encodes the commands, queries, replies and records of the key/value service. It is pure,
// so the client shares it with the vnodes.
//
//   - A [Command] changes a key, a [QueryOp] reads one, and a [Result] is a replica's reply.
//   - A [Program] is a list of Redis commands that run atomically, each with a [Reply].
//   - An [Envelope] is a value or a [Hash], with its expiry.
//   - An [Object] is a set of siblings with a version vector; a [Context] is a reader's causal context.
//   - A [Stored] is a record of either form.
//   - A [Cover] asks each vnode for the keys or values of a bucket.
//
// Decoders return a *wire.Error: BadRequest for a caller's input, Corrupt for stored data and replies.
// Decoded slices alias the input.
package codec
