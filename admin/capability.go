package admin

import "net/http"

// CapabilityView is one entry of the answer to GET /v1/capabilities: a versioned feature. Version 0
// means unsupported.
type CapabilityView struct {
	Name       string         `json:"name"`
	InUse      int            `json:"in_use"`                 // the version that the cluster uses
	Common     int            `json:"common"`                 // the newest version that all members support
	Lasting    bool           `json:"lasting"`                // cannot be rolled back once in use
	Members    map[string]int `json:"members"`                // newest supported version, by member name
	HeldBackBy []string       `json:"held_back_by,omitempty"` // members that have committed a lower version than another, or than this node supports
}

func (a *api) getCapabilities(r *http.Request) (any, error) {
	list, err := a.node.Capabilities(r.Context())
	return orEmpty(list), err
}
