package host

import "github.com/ringcore/ringcore/internal/services/statebucket"

// StateBucketUses returns, by service, the bucket that this node has seen use the service's state.
func (m *Manager) StateBucketUses() map[string]*statebucket.Use {
	all := make(map[string]*statebucket.Use)
	for _, svc := range m.env.Services {
		if svc.Buckets == nil {
			continue
		}
		if use := svc.Buckets.Known(); use != nil {
			all[svc.Name] = use
		}
	}
	return all
}

// DeclaredBucket returns the bucket that a service's commands declare; false unless its records are placed by bucket.
func (m *Manager) DeclaredBucket(service string) (string, bool) {
	for _, svc := range m.env.Services {
		if svc.Name == service && svc.PlacedByBucket() {
			return svc.Buckets.Declared, true
		}
	}
	return "", false
}
