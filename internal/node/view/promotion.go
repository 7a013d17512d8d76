package view

import (
	"encoding/json"
	"strings"

	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A restore that closes services replaces State.Standby, which also says how the cluster has become a primary. So the
// restore's Source carries what it replaces:
//
//	the backup's id | " after " | the earlier Standby as JSON
//
// Every version stores a Source as it is. A new command in raft's log would prevent a rollback.
const promotionMark = " after "

// LastPromotion returns st.Standby as it was before any restores into the promoted cluster; nil if there is none.
func LastPromotion(st *metadata.State) *metadata.Standby {
	if st.Standby == nil {
		return nil
	}
	_, text, found := strings.Cut(st.Standby.Source, promotionMark)
	if !found {
		return st.Standby
	}
	earlier := new(metadata.Standby)
	if err := json.Unmarshal([]byte(text), earlier); err != nil {
		return st.Standby
	}
	return earlier
}

// RestoreSource returns the Source with which the restore of a backup begins, or has begun.
func RestoreSource(st *metadata.State, backup string) string {
	if st.Ring.Policy.Role == ring.Restoring && sourceID(st.Standby) == backup {
		return st.Standby.Source
	}
	last := LastPromotion(st)
	if backup == "" || last == nil || last.Applied.Writer == "" {
		return backup
	}
	text, _ := json.Marshal(last) // it has come from JSON
	return backup + promotionMark + string(text)
}

// sourceID returns the id of the archive or the backup.
func sourceID(at *metadata.Standby) string {
	id, _, _ := strings.Cut(at.Source, promotionMark)
	return id
}
