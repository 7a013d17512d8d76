// Package admission answers one question for the router, the host and every slot: may this run now?
//
// [Decide] takes the [Facts] of a slot and a [Request], and returns a [Verdict]. Its callers gather the facts and act
// on the verdict, and have no rules of their own. docs/maintainers/protocols/admission.md has the table of verdicts,
// which a test holds Decide to, and the reasons behind it.
//
// The package is pure: it does no I/O, starts no goroutine and reads no clock.
package admission
