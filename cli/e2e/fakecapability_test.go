package e2e

import (
	"context"

	"github.com/ringcore/ringcore/admin"
)

func (f *fakeCluster) Capabilities(context.Context) ([]admin.CapabilityView, error) {
	return []admin.CapabilityView{
		{Name: "kv.objects", InUse: 1, Common: 1, Lasting: true, Members: map[string]int{"n1": 2, "n2": 1, "n3": 2}, HeldBackBy: []string{"n2"}},
		{Name: "metadata", InUse: 2, Common: 2, Lasting: true, Members: map[string]int{"n1": 2, "n2": 2, "n3": 2}},
	}, nil
}

func (f *fakeCluster) Services(context.Context) ([]admin.ServiceView, error) {
	return []admin.ServiceView{
		{Name: "counter", Replicas: 3, Waiting: []string{"n2"}, Nodes: []string{"n1", "n2"}, Missing: []string{"n3"}},
		{Name: "kv", Replicas: 3, Follows: true, Nodes: []string{"n1", "n2", "n3"}},
		{Name: "old", Removed: true, Waiting: []string{"n3"}},
	}, nil
}
