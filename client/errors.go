package client

import "github.com/ringcore/ringcore/dataplane/wire"

// Error is a failure with a code; use errors.As to get it. errors.Is compares codes, so the variables
// below match the errors that the cluster returns. See [wire.Error].
type Error = wire.Error

// Code is the result of a request; see docs/reference/errors.md. See [wire.Code].
type Code = wire.Code

// Codes that a vnode may return, as in package ringcore.
const (
	CodeNotFound    = wire.NotFound    // the requested item does not exist
	CodeBadRequest  = wire.BadRequest  // the request is malformed
	CodeTooLarge    = wire.TooLarge    // the request exceeds a size limit
	CodeRefused     = wire.Refused     // a rule forbids it; the message says which
	CodeConflict    = wire.Conflict    // the state that the request relies on has changed: reread and retry
	CodeCorrupt     = wire.Corrupt     // stored data is invalid
	CodeUnavailable = wire.Unavailable // something that the request needs is unreachable now
	CodeBusy        = wire.Busy        // the request must wait; it is retried until its deadline

	// CodeNotSupported says that the node's release of the program cannot serve the request, as may happen during a
	// rolling upgrade.
	CodeNotSupported = wire.NotSupported
)

// Errors to test for with errors.Is. After ErrQuorum, ErrMaybe or ErrDeadline a command may have run:
// repeat it only if it is idempotent.
var (
	// ErrNotFound: a read quorum agrees that the key has no value.
	ErrNotFound error = &Error{Code: wire.NotFound, Message: "the key has no value"}
	// ErrUnavailable: the data may exist and cannot be reached now.
	ErrUnavailable error = &Error{Code: wire.Unavailable}
	// ErrQuorum: fewer replicas answered than the quorum needs. A write is not rolled back on the replicas that did
	// answer, so it may still take effect.
	ErrQuorum error = &Error{Code: wire.QuorumNotMet}
	// ErrMaybe: the command may or may not have run. After a timeout it also matches ErrDeadline.
	ErrMaybe error = &Error{Code: wire.Maybe}
	// ErrOverload: the nodes had no room for the request, and the client has stopped retrying; see Config.NoBackoff.
	ErrOverload error = &Error{Code: wire.Overload}
	// ErrDiskFull: no node that could run the command has room on its disk. It did not run.
	ErrDiskFull error = &Error{Code: wire.DiskFull}
	// ErrDeadline: the request timed out.
	ErrDeadline error = &Error{Code: wire.Deadline}
	// ErrTooLarge: bucket, key or value are over the limit.
	ErrTooLarge error = &Error{Code: wire.TooLarge}
	// ErrBadRequest: the request is malformed, or names an unknown service.
	ErrBadRequest error = &Error{Code: wire.BadRequest}
	// ErrRefused: a rule forbids the request. Retrying does not help.
	ErrRefused error = &Error{Code: wire.Refused}
	// ErrChanged: the state that the request relies on has changed (CodeConflict). Reread and retry.
	ErrChanged error = &Error{Code: wire.Conflict}
	// ErrUnmet: the condition of a write failed, and nothing was written.
	ErrUnmet error = &Error{Code: wire.Unmet, Message: "the key is not as the condition says"}
	// ErrConflict is ErrUnmet.
	//
	// Deprecated: It does not match ringcore.ErrConflict. Use ErrUnmet or ErrChanged, which mean the
	// same in both packages.
	ErrConflict = ErrUnmet
	// ErrUnauthenticated: the cluster is secure, and Config has no valid token or client certificate.
	ErrUnauthenticated error = &Error{Code: wire.Unauthenticated}
	// ErrForbidden: the user's role does not allow the request. It did not run.
	ErrForbidden error = &Error{Code: wire.Forbidden}
	// ErrPositionGone: a change feed or a stream cannot continue from the given position.
	ErrPositionGone error = &Error{Code: wire.PositionGone}
	// ErrClosed: the Client has been closed.
	ErrClosed error = &Error{Code: wire.ShuttingDown, Message: "the client is closed"}
	// ErrService: a vnode returned an error without a code. Error.Message is its text.
	ErrService error = &Error{Code: wire.ServiceError}
	// ErrInternal: a vnode panicked, or Ringcore has a bug. See the node's log.
	ErrInternal error = &Error{Code: wire.Internal}
	// ErrCorrupt: stored data failed its checksum or cannot be decoded.
	ErrCorrupt error = &Error{Code: wire.Corrupt}
	// ErrNotSupported: a node's version lacks the operation or typed method.
	ErrNotSupported error = &Error{Code: wire.NotSupported}
	// ErrDataLoss: a cluster change was refused because it would lose records, and the request did not explicitly accept
	// that loss.
	ErrDataLoss error = &Error{Code: wire.DataLoss}
	// ErrBusy: the vnode cannot serve the request yet. Nodes retry until the deadline.
	ErrBusy error = &Error{Code: wire.Busy}
)

// Sentinels for codes that the client normally handles itself, by trying another node. If one reaches your code, treat it
// as ErrUnavailable.
var (
	ErrMoved        error = &Error{Code: wire.Moved}        // the node no longer serves the partition
	ErrStale        error = &Error{Code: wire.Stale}        // the partition's replicas have changed
	ErrBehind       error = &Error{Code: wire.Behind}       // the node could not fetch the request's ring
	ErrNotReadable  error = &Error{Code: wire.NotReadable}  // the replica is catching up
	ErrSuperseded   error = &Error{Code: wire.Superseded}   // a replica holds a newer stamp
	ErrClockAhead   error = &Error{Code: wire.ClockAhead}   // a stamp is too far ahead of a node's clock
	ErrOwnerUp      error = &Error{Code: wire.OwnerUp}      // a fallback was asked although the owner is up
	ErrWrongCluster error = &Error{Code: wire.WrongCluster} // the node belongs to another cluster
	ErrWrongNode    error = &Error{Code: wire.WrongNode}    // another node listens at the address
	ErrNotMember    error = &Error{Code: wire.NotMember}    // the calling node is not a member
	ErrNotLeader    error = &Error{Code: wire.NotLeader}    // the node does not lead the partition, or the metadata
)
