package indexes

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// mark says whether an index was complete in an epoch of the metadata. It is a membercaps.Order.
type mark struct {
	complete bool
	epoch    ring.Epoch
}

// Later returns the mark that counts. Of two in the same epoch, that is the incomplete one.
func (m mark) Later(other mark) mark {
	if m.epoch > other.epoch || m.epoch == other.epoch && !m.complete {
		return m
	}
	return other
}

// Text returns m as a member publishes it, about a subject: an index's capability, or entriesOf it.
//
//	SUBJECT:complete:EPOCH
//	SUBJECT:incomplete:EPOCH
func (m mark) Text(subject string) string {
	if m.complete {
		return fmt.Sprintf("%s:complete:%d", subject, m.epoch)
	}
	return fmt.Sprintf("%s:incomplete:%d", subject, m.epoch)
}

func latestMark(st *metadata.State, subject string) mark {
	parse := func(text string) (string, mark, bool) {
		rest, found := strings.CutPrefix(text, subject+":")
		word, number, _ := strings.Cut(rest, ":")
		epoch, err := strconv.ParseUint(number, 10, 64)
		return subject, mark{complete: word == "complete", epoch: ring.Epoch(epoch)}, found && err == nil
	}
	marks := make(membercaps.Orders[mark])
	for i := range st.Members {
		if m := &st.Members[i]; !m.Gone() {
			marks.Read(m.Caps, membercaps.Note, parse)
		}
	}
	return marks[subject]
}

// maintained reports whether every write of a state updates the index. That of an older release does not, and a restore
// or an import may bring records from before the index.
func maintained(st *metadata.State, id index.ID) bool {
	return st.Common(id.Capability()) > 0 && st.Ring.Policy.RoleOf(id.Service) == ring.Primary && sameVersions(st, id.Service)
}

// sameVersions reports whether all members store a service in the same versions. An upgrade may change a state's terms.
func sameVersions(st *metadata.State, service string) bool {
	seen := make(map[string]bool)
	for i := range st.Members {
		if m := &st.Members[i]; !m.Gone() {
			seen[schema.CapabilityOf(m, service)] = true
		}
	}
	return len(seen) <= 1
}

// Complete reports whether an index may be read.
func Complete(st *metadata.State, id index.ID) bool {
	return maintained(st, id) && latestMark(st, id.Capability()).complete && Repair(st, id) == 0
}
