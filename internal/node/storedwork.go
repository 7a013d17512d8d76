package node

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/release"
)

// StoredWork counts the runs and calls whose format an older release cannot handle.
func (m *migrations) StoredWork(ctx context.Context) (admin.StoredWorkView, error) {
	c, err := viewOf(m.node.serving())
	if err != nil {
		return admin.StoredWorkView{}, err
	}
	var workflows []string
	for _, s := range m.node.cfg.Services {
		if slices.Contains(declaredCapabilities(s), release.Workflows) {
			workflows = append(workflows, s.Name)
		}
	}
	return c.CountStoredWork(ctx, workflows)
}
