package typed

import (
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
)

// Retiring is implemented by a stored type from which fields were removed. Without it, Ringcore takes a stored field
// that the type lacks for one of a newer release: it keeps the field, and by default refuses a write that cannot.
//
//	func (Order) RetiredFields() []string { return []string{"SSN", "Lines[].Note"} }
//
// Each write of a value erases its retired fields, and "ringcore service migrate" erases them from all states and
// declared maps. The declaration holds wherever the type is stored, also inside another value.
type Retiring interface {
	// RetiredFields returns paths as in [Upgrader.Clears], with the names under which the fields are stored. It is
	// called on a zero value, and its result is kept.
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
