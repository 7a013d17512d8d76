package typed

import (
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
)

// Retiring lets a stored type declare the fields that you have removed from it on purpose (retired). Without that
// declaration, Ringcore assumes that a stored field which the Go type lacks was written by a newer release. It then
// preserves the field when the value is written again, and by default refuses a write that cannot preserve it.
//
//	func (Order) RetiredFields() []string { return []string{"SSN", "Lines[].Note"} }
//
// Retired fields are erased from a stored value the next time that it is written. To erase them everywhere, run
// "ringcore service migrate", which rewrites the keys' states and the maps that are declared with [Map.Declare].
// RetiredFields applies wherever the type is stored, even when it is nested inside another value.
type Retiring interface {
	// RetiredFields returns the paths of the removed fields, using their stored (JSON) names: "Note", "Owner.Name",
	// "Lines[].Color" for the items of a list, or "Prices.*.Tax" for the values of a map. It is called on a zero value of
	// the type, and its result is cached.
	RetiredFields() []string
}

// dropsUnknown reports whether the service has the setting unknown-fields=warn. tx may be nil.
func dropsUnknown(tx *ringcore.Tx) bool {
	if tx == nil {
		return false
	}
	host := txstate.Of(tx).Host
	return host != nil && host.DropsUnknownFields()
}

// fieldAtRisk is the kind of the warning about stored data that this release cannot keep through a write.
const fieldAtRisk = "field_at_risk"

// errWouldLose matches the error of a write that would destroy a part of the value which it replaces.
var errWouldLose = errors.New("the write would lose stored data")

type lossError struct{ coded *ringcore.Error }

func (e lossError) Error() string        { return e.coded.Error() }
func (e lossError) Unwrap() error        { return e.coded }
func (e lossError) Is(target error) bool { return target == errWouldLose }

// refuseLoss warns of such a write, and returns its error. Another release can make the write, so the code is
// not_supported, on which timers and messages wait for a rollout.
func (s storing) refuseLoss(tx *ringcore.Tx, at location, why string) error {
	err := ringcore.Errorf(wire.NotSupported, "a stored %.200s is left unchanged: %s", s.shape.Type(), why)
	if tx != nil {
		err.Message += ". To let such writes drop data, run " + unknownfields.Command(tx.Service(), unknownfields.Warn)
	}
	at.warn(tx, fieldAtRisk, why, err.Message)
	return lossError{err}
}
