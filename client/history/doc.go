// Package history records what clients asked and were told, and finds answers that no correct cluster
// gives. It depends only on the standard library.
//
//	h := history.New()
//	op := h.Begin(caller, "key", history.Put) // op.Value is unique: store it
//	op.Done(history.OK)                       // or Maybe, or Failed
//	op = h.Begin(caller, "key", history.Get)
//	op.Value = ...                            // what was read; None if not found
//	op.Done(history.OK)
//	report := h.Report()
//
// # Model
//
// Each key is a regular (not atomic) last-write-wins register, as given by R+W > N. Its Puts and Deletes,
// after an initial Delete, must have a total order in which:
//
//  1. an acknowledged write that began after another one was acknowledged is the newer;
//  2. a Get returns a write that began before the Get ended, and that is no older than
//     any write acknowledged before the Get began.
//
// A write that is pending or ended as Maybe may take effect at any later time, or never; History.Within
// bounds how late. A Failed write must never be read, although a Get that ends while such a Delete is
// pending may find nothing. A listing counts as a Get of every key, with any of its values.
//
// Reads concurrent with a write may return the old or the new value, in any order. Concurrent acknowledged
// writes may be ordered either way, but all later Gets must agree.
//
// # Violations
//
//   - lost: the final read (see History.Final) is older than an acknowledged Put.
//   - not_found: a key was reported absent despite an acknowledged Put.
//   - resurrected: a value returned after a Delete, or a write that was read, had replaced it.
//   - stale: a Get returned a value that an acknowledged write had replaced.
//   - phantom: a Get returned a value that was never written, or whose write failed.
//   - duplicate: a listing has a key twice.
//   - missing: a listing that claims to be complete lacks a key.
//
// # Algorithm
//
// Let E(w) be the time at which write w was acknowledged, or infinity. Let L(w) be the latest start among
// w, if acknowledged, and the Gets that returned it. The rules order a before b if E(a) < L(b). Any cycle
// in this relation contains one of length two, so each Get is checked pairwise when it ends. A write is
// forgotten once it precedes one that ended before all pending operations began.
//
// A Get that finds nothing is matched to the Delete with the latest end. If several Deletes are pending it
// is matched to none, so some violations near them go unnoticed. Memory grows with keys, pending
// operations and Maybe or Failed writes, not with the length of the history.
package history
