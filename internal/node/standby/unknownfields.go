package standby

import (
	"context"

	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
)

// inheritUnknownFields gives the services the setting unknown-fields that they have in the archive. A cluster that
// cannot store it yet still takes the records, and gets the setting with the first import after its upgrade.
func inheritUnknownFields(ctx context.Context, c *view.Cluster, head *rounds.Head) error {
	st := c.Meta.State()
	if st.Common(metadata.MetadataCapability) < unknownfields.MetadataVersion {
		return nil
	}
	for _, here := range st.Services() {
		there, _ := head.Service(here.Name)
		if !unknownfields.Valid(there.UnknownFields) || there.UnknownFields == origin.UnknownFields(st, here.Name) {
			continue
		}
		change := metadata.Change{Kind: unknownfields.Name, Service: here.Name, UnknownFields: there.UnknownFields}
		if err := c.Meta.Propose(ctx, metadata.Make(change)); err != nil {
			return err
		}
	}
	return nil
}
