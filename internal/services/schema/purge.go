package schema

import "github.com/ringcore/ringcore/dataplane/wire"

// PurgeMethod is the internal command of every typed service that erases a key without reading it.
const PurgeMethod = "\x00purge"

// PurgeOrder is the body of a call with wire.CallDeliver, which only nodes can make. The host then runs PurgeCommand.
const PurgeOrder = "K"

// PurgeCommand returns a call of PurgeMethod.
func PurgeCommand() []byte { return append(wire.AppendString(nil, PurgeMethod), "{}"...) }
