package restore

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive"
)

// Reached returns the newest segment of which the cluster may have records; 0 if it has imported none.
func Reached(view *admin.StandbyView) uint64 { return max(view.Importing, view.Applied.Number) }

// AwaitsBase reports whether the cluster is closed for an import of which nothing has arrived. Any other may take its
// place.
func AwaitsBase(view *admin.StandbyView) bool {
	return view.Role == admin.IsRestoring && view.Base != "" && Reached(view) == 0
}

// Resume returns the plan that takes an unfinished import on to a segment, which is no earlier than Reached. It keeps
// the base that the import began with: a later one would lack the deletions in between.
func Resume(ctx context.Context, a *archive.Archive, view *admin.StandbyView, to *archive.Head) (*archive.Plan, error) {
	h := to
	for h.Base != nil && h.Base.Name != view.Base {
		var err error
		h, err = a.Head(ctx, h.Base.Ready-1)
		if err != nil {
			return nil, err
		}
	}
	if h.Base == nil {
		return nil, wire.Errorf(wire.Refused, "an unfinished import has brought records of base %s, and %s has started over since: use a new cluster", view.Base, a)
	}
	plan, err := a.PlanOf(ctx, h)
	if err != nil {
		return nil, err
	}
	plan.To = to
	return plan, nil
}

// FlattenedID is the id of the backup that Flatten makes of the state at a segment. It is the same in each try.
func FlattenedID(a *archive.Archive, segment uint64) string {
	return fmt.Sprintf("%s-%d", a.ID, segment)
}

// FlattenedSegment undoes FlattenedID; false for the id of another backup.
func FlattenedSegment(a *archive.Archive, id string) (uint64, bool) {
	digits, ok := strings.CutPrefix(id, a.ID+"-")
	segment, err := strconv.ParseUint(digits, 10, 64)
	return segment, ok && err == nil
}
