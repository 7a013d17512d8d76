package admin

import (
	"net/http"
	"time"
)

// migrator is a ServiceOperator that can rewrite the old values of a service.
type migrator interface {
	Migrate(service string, req MigrateRequest) (MigrationView, error)
}

// MigrateRequest begins a migration on the node that is asked, unless one runs there.
type MigrateRequest struct {
	Since time.Time `json:"since,omitzero"` // if the node's last migration ended at or after this time, it is shown and no new one begins. To poll, pass the field started of the first answer
}

// MigrationView says how far the rewriting of a service's old values has come.
type MigrationView struct {
	State     string    `json:"state"`              // running, done (no old value is left) or failed
	Versions  []string  `json:"versions,omitempty"` // what is rewritten, such as "state v2" and "map bids v3"
	Started   time.Time `json:"started"`
	Ended     time.Time `json:"ended,omitzero"`
	Rewritten int64     `json:"rewritten"`
	Left      int64     `json:"left"`               // 0 until they are counted
	Failures  []string  `json:"failures,omitempty"` // the first 20 values that could not be upgraded
	Error     string    `json:"error,omitempty"`    // why it has failed
}

func (a *api) postMigrate(r *http.Request, req MigrateRequest) (any, error) {
	node := a.can.migrator
	if node == nil {
		return nil, errNoOperator
	}
	return node.Migrate(r.PathValue("service"), req)
}
