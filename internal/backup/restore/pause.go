package restore

import (
	"context"
	"encoding/json"

	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
)

// A pause is often all that keeps a harmful call from running, so it goes with the calls to a standby or a new cluster.

// inheritPauses repeats the pauses and resumptions between the descriptions of two segments; before may be nil. A pause
// of the standby's own operator stays otherwise.
func (r *Restorer) inheritPauses(ctx context.Context, before, after json.RawMessage, skipped []lack.Skip) error {
	var old, now rounds.Head
	_ = json.Unmarshal(before, &old) // nothing was paused then
	_ = json.Unmarshal(after, &now)  // the cluster has accepted it
	for _, s := range now.Services {
		if was, _ := old.Service(s.Name); was.Paused == s.Paused || lack.Index(skipped, s.Name) >= 0 {
			continue
		}
		if err := r.client.InheritPause(ctx, s.Name, s.Paused); err != nil {
			return err
		}
	}
	return nil
}
