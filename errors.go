package ringcore

import "github.com/ringcore/ringcore/dataplane/wire"

// Code is the result of a request. The wire protocol, HTTP problem documents and [Error] use the same codes.
// docs/reference/errors.md explains each code and how to handle it. Its methods are String, HTTPStatus and Transient. See
// [wire.Code].
type Code = wire.Code

// Codes that a vnode may return; see [Errorf]. The other codes are reserved for the toolkit.
const (
	CodeNotFound    = wire.NotFound    // the requested item does not exist
	CodeBadRequest  = wire.BadRequest  // the request is malformed
	CodeTooLarge    = wire.TooLarge    // the request exceeds a size limit
	CodeRefused     = wire.Refused     // a rule forbids it; the message says which
	CodeConflict    = wire.Conflict    // the state that the request relies on has changed: reread and retry
	CodeCorrupt     = wire.Corrupt     // stored data is invalid
	CodeUnavailable = wire.Unavailable // something that the request needs is unreachable now
	CodeBusy        = wire.Busy        // the request must wait; it is retried until its deadline

	// CodeNotSupported means that only another release of the program can serve the request. A timer, message or task that
	// fails with this code is retried about every ten seconds. For the first hour or more, those retries do not count
	// against its limit of tries, which gives a rollout time to finish.
	CodeNotSupported = wire.NotSupported
)

// Errorf returns an Error with code c. If a vnode returns it, the caller receives that code and
// message. Any other error reaches the caller as its text, and matches [ErrService].
func Errorf(c Code, format string, args ...any) *Error { return wire.Errorf(c, format, args...) }

// Sentinels for errors.Is; each matches any Error with its code. After ErrQuorum, ErrMaybe or
// ErrDeadline a command may have taken effect; after the others it has not.
var (
	// ErrNotFound is returned by a vnode when the requested item does not exist.
	ErrNotFound error = &Error{Code: wire.NotFound}
	// ErrUnavailable means that the data may exist but is unreachable now. Retry.
	ErrUnavailable error = &Error{Code: wire.Unavailable}
	// ErrOverload means that a queue is full. Back off, then retry.
	ErrOverload error = &Error{Code: wire.Overload}
	// ErrDiskFull means that the nodes that could run the command are out of disk space.
	ErrDiskFull error = &Error{Code: wire.DiskFull}
	// ErrRefused means that a rule forbids the request. Retrying does not help.
	ErrRefused error = &Error{Code: wire.Refused}
	// ErrChanged is returned by a vnode when the state that the request relies on has changed.
	// Reread and retry.
	ErrChanged error = &Error{Code: wire.Conflict}
	// ErrConflict is another name for ErrChanged. In package client it corresponds to client.ErrChanged, and not to the
	// deprecated client.ErrConflict.
	ErrConflict = ErrChanged
	// ErrUnmet means that the condition of a write failed.
	ErrUnmet error = &Error{Code: wire.Unmet}
	// ErrBadRequest means that the request is malformed, or names an unknown service.
	ErrBadRequest error = &Error{Code: wire.BadRequest}
	// ErrTooLarge means that the request exceeds a size limit.
	ErrTooLarge error = &Error{Code: wire.TooLarge}
	// ErrUnauthenticated means that the caller has no valid token or client certificate.
	ErrUnauthenticated error = &Error{Code: wire.Unauthenticated}
	// ErrForbidden means that the user's role does not allow the request.
	ErrForbidden error = &Error{Code: wire.Forbidden}
	// ErrPositionGone means that a change feed or a stream cannot continue from the given position.
	ErrPositionGone error = &Error{Code: wire.PositionGone}
	// ErrClosed means that the node is stopping.
	ErrClosed error = &Error{Code: wire.ShuttingDown}
	// ErrQuorum means that too few replicas answered. A write is not rolled back on the replicas that did answer, so it
	// may still take effect.
	ErrQuorum error = &Error{Code: wire.QuorumNotMet}
	// ErrMaybe means that the command may or may not have run. Read to find out, or retry if the
	// command is idempotent.
	ErrMaybe error = &Error{Code: wire.Maybe}
	// ErrDeadline means that the deadline passed without a reply. The command may have run.
	ErrDeadline error = &Error{Code: wire.Deadline}
	// ErrService means that a vnode returned an error without a code. Error.Message is its text.
	ErrService error = &Error{Code: wire.ServiceError}
	// ErrInternal means that a vnode panicked, or Ringcore has a bug. See the node's log.
	ErrInternal error = &Error{Code: wire.Internal}
	// ErrCorrupt means that stored data failed its checksum or cannot be decoded.
	ErrCorrupt error = &Error{Code: wire.Corrupt}
	// ErrNotSupported means that a node's version lacks the operation or typed method.
	ErrNotSupported error = &Error{Code: wire.NotSupported}
	// ErrDataLoss means that a cluster change was refused because it would lose records, and the request did not
	// explicitly accept that loss.
	ErrDataLoss error = &Error{Code: wire.DataLoss}
	// ErrBusy means that the vnode cannot serve the request yet. Nodes retry until the deadline.
	ErrBusy error = &Error{Code: wire.Busy}
)

// Sentinels for codes that nodes send each other. Ringcore normally handles these itself, by trying another node. If one
// reaches your code, treat it as ErrUnavailable.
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
