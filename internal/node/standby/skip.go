package standby

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// skipTroubled adds the services that the standby cannot import to its ledger. An importer passes over a service only
// if the ledger has it, so nothing is skipped without a trace.
func skipTroubled(ctx context.Context, c *view.Cluster, req *admin.ImportRequest, head *rounds.Head) error {
	st := c.Meta.State()
	if st.Ring.Policy.Role != ring.Standby { // the commit says why not
		return nil
	}
	ledger := view.Ledger(st)
	skip := func(name string, need lack.Need) {
		at := st.Standby.Applied
		at.Position = st.Standby.Positions.Of(name, at.Position)
		for _, f := range st.Floors { // they are higher if an older archiver or importer has dropped the positions since
			at.Position = max(at.Position, f.Of(name).Time)
		}
		ledger.Skipped = append(ledger.Skipped, lack.Skip{
			Service: name, Needs: need, After: at.Number, Since: at.Time, Position: at.Position, Removed: uint64(st.Removed[name]),
		})
	}
	for _, name := range newlyRemoved(c, req) {
		need, err := afterRemoval(ctx, c, name, head)
		if err != nil {
			return err
		}
		ledger.Skipped = slices.DeleteFunc(ledger.Skipped, func(s lack.Skip) bool { return s.Service == name })
		if need != "" {
			skip(name, need)
		}
	}
	// A node that is down is a reason only once an import has failed, and if it does not stop all services.
	stalled := st.Standby.Begun > st.Standby.Applied.Number && c.WhyNoImport(codec.Service) == ""
	for _, s := range head.Services {
		svc, known := c.Known().Service(s.Name)
		switch i := lack.Index(ledger.Skipped, s.Name); {
		case !known && i < 0 && !s.Unused && req.To >= st.Standby.Begun: // also without a new segment
			skip(s.Name, lack.NeedsBase)
		case req.To <= st.Standby.Applied.Number: // head may be outdated
		case i >= 0 && ledger.Skipped[i].Needs == lack.NeedsRemoval:
			ledger.Skipped[i].Needs = lack.NeedsRenewal
		case i >= 0 || s.Unused:
		case !known:
			skip(s.Name, lack.NeedsBase)
		case len(svc.Missing) > 0, stalled && c.WhyNoImport(s.Name) != "":
			skip(s.Name, lack.NeedsSegments)
		}
	}
	return commitLedger(ctx, c, req, st, ledger)
}

// noteProgress notes what the announced segment lacks, and how far the importer has caught up with skipped services.
func noteProgress(ctx context.Context, c *view.Cluster, req *admin.ImportRequest, head *rounds.Head) error {
	st := c.Meta.State()
	ledger := view.Ledger(st)
	newest := req.To >= st.Standby.Begun
	switch {
	case newest && len(head.Lacks) > 0:
		ledger.Archive = head.Lacks
		ledger.MendedBy = 0
	case newest && len(ledger.Archive) > 0 && ledger.MendedBy == 0:
		ledger.MendedBy = req.To
	}
	var skipped []lack.Skip
	for _, s := range ledger.Skipped {
		switch caughtUp := req.CaughtUp != nil && lack.Skip(*req.CaughtUp) == s && !s.Obsolete(); {
		case caughtUp && newest:
			continue
		case caughtUp: // another importer has skipped more meanwhile
			s.Needs = lack.NeedsSegments
			s.After = req.To
		case s.Needs == lack.NeedsBase && s.BaseOf == 0 && c.WhyNoImport(s.Service) == "":
			s.BaseOf = st.Standby.Applied.Number
		}
		skipped = append(skipped, s)
	}
	ledger.Skipped = skipped
	return commitLedger(ctx, c, req, st, ledger)
}

// commitLedger replaces the ledger of st, if that differs.
func commitLedger(ctx context.Context, c *view.Cluster, req *admin.ImportRequest, st *metadata.State, ledger lack.Ledger) error {
	old := st.Standby.Ledger.Copy()
	if old.MendedBy == ledger.MendedBy && slices.Equal(old.Archive, ledger.Archive) && slices.Equal(old.Skipped, ledger.Skipped) {
		return nil
	}
	ledger.Revision++
	cmd := metadata.BeginImport(req.Archive, "", st.Standby.Begun, time.Time{}, nil, false)
	cmd.Standby.Ledger = &ledger
	return c.Meta.Propose(ctx, cmd)
}
