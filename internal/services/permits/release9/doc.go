// Package release9 is the protocol by which releases 7 to 9 share a Limit. It serves only while a member lacks or holds
// back permits.RecordsVersion. It has known faults, and is not to be mended. Once no supported release speaks it, delete
// it together with ../older.go and internal/node/permits_release9.go.
//
//	desk (each node) ── nudge: "I have news" ──→ keeper (one node) ── ledger
//	                 ←─ update: grants; its reply is a report ──
//
// The desks and the ledger are those of package permits. Nothing is stored. A keeper has a numbered term, and a desk takes
// grants only from the highest term that it knows. A new keeper grants nothing until each member has reported all its
// permits or is lost. A keeper also needs recent replies from a majority.
//
// succession.go says when the keeper is replaced, and lease.go and farewell.go when the permits of a lost member go to others.
// loan.go has the permits of tries on workers.
//
// The [Broker] of a node owns the goroutines: one for each task name that has been used, and one for each call under way.
package release9
