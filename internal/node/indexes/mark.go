package indexes

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// mark says whether an index was complete in an epoch of the metadata. The latest mark of any member counts.
type mark struct {
	complete bool
	epoch    ring.Epoch
}

// later returns the mark that counts. Of two in the same epoch, that is the incomplete one.
func (m mark) later(other mark) mark {
	if m.epoch > other.epoch || m.epoch == other.epoch && !m.complete {
		return m
	}
	return other
}

// note returns m as a member publishes it, about a subject: an index's capability, or entriesOf it.
//
//	SUBJECT:complete:EPOCH
//	SUBJECT:incomplete:EPOCH
func (m mark) note(subject string) string {
	if m.complete {
		return fmt.Sprintf("%s:complete:%d", subject, m.epoch)
	}
	return fmt.Sprintf("%s:incomplete:%d", subject, m.epoch)
}

// parseMark is the inverse of note. It returns the zero mark for any other text.
func parseMark(subject, note string) mark {
	rest, ok := strings.CutPrefix(note, subject+":")
	word, number, _ := strings.Cut(rest, ":")
	epoch, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil {
		return mark{}
	}
	return mark{complete: word == "complete", epoch: ring.Epoch(epoch)}
}

func latestMark(st *metadata.State, subject string) (latest mark) {
	for i := range st.Members {
		if st.Members[i].Gone() {
			continue
		}
		for _, note := range st.Members[i].Notes() {
			latest = latest.later(parseMark(subject, note))
		}
	}
	return latest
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
