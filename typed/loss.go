package typed

import (
	"errors"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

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
	at.warn(tx, fieldAtRisk, why, err.Message)
	return lossError{err}
}
