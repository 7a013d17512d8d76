package routing

import (
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// verdict is what the code of a coordinator's answer means for the request.
type verdict uint8

const (
	final     verdict = iota // the caller gets it
	elsewhere                // it surely did not run: another node may take it
	replan                   // it surely did not run: the plan was made with the wrong ring
	unsure                   // it may have run
)

// judge classifies the code of a coordinator's reply.
func judge(code wire.Code) verdict {
	switch code {
	case wire.Moved, wire.Stale, wire.Behind, wire.OwnerUp, wire.Busy, wire.NotLeader:
		return replan
	case wire.Unavailable, wire.NotReadable, wire.ShuttingDown, wire.Deadline, wire.ClockAhead, wire.DiskFull, wire.Overload,
		wire.WrongCluster, wire.WrongNode, wire.NotMember:
		return elsewhere
	case wire.Maybe:
		return unsure
	}
	return final
}

// replicaFails reports whether code says that one replica could not answer a read,
// as opposed to an answer that every replica would give.
func replicaFails(code wire.Code) bool {
	switch code {
	case wire.Internal, wire.ServiceError, wire.Corrupt, wire.QuorumNotMet:
		return true
	}
	return judge(code) != final
}

func message(format string, args ...any) []byte { return fmt.Appendf(nil, format, args...) }
