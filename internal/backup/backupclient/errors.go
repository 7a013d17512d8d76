package backupclient

import (
	"errors"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
)

// ErrRefused matches what a rule forbids.
var ErrRefused error = &wire.Error{Code: wire.Refused}

// ErrNotNew matches the refusal of a cluster that has records or tombstones, which would hide those of an archive.
var ErrNotNew error = &wire.Error{Code: wire.Unmet}

// HasCode reports whether the cluster has answered with one of the codes.
func HasCode(err error, codes ...wire.Code) bool {
	return slices.ContainsFunc(codes, func(code wire.Code) bool { return errors.Is(err, &wire.Error{Code: code}) })
}

// Misconfigured reports whether the cluster has answered that it does not know or allow a request.
func Misconfigured(err error) bool {
	return HasCode(err, wire.NotSupported, wire.NotFound, wire.BadRequest, wire.Unauthenticated, wire.Forbidden)
}

// LackError names the services that keep a backup from being made.
type LackError struct{ Lacks []lack.Lack }

func (e *LackError) Error() string { return "cannot read " + lack.Text(e.Lacks) }
