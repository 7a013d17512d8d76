package ring

import "slices"

// Role says what a cluster does for its callers.
//
//	Primary ─→ Demoting ─→ Standby ─→ Primary
//	   └─────→ Restoring ─────┘
//
// A promotion leads from each of the others to Primary.
type Role string

// The roles. Only a primary takes commands and runs timers and tasks.
const (
	Primary   Role = ""
	Demoting  Role = "demoting"  // transactions and deliveries under way finish, and the archive gets the last writes
	Standby   Role = "standby"   // it imports an archive, and answers reads
	Restoring Role = "restoring" // its records are incomplete, so it answers no reads either
)

// RoleOf returns the cluster's role for a service. A restore of some services leaves the others alone.
func (p *Policy) RoleOf(service string) Role {
	if len(p.Restores) > 0 && !slices.Contains(p.Restores, service) {
		return Primary
	}
	return p.Role
}
