package statebucket

// Service is what a node knows of the buckets of one service's state.
type Service struct {
	Usage    *Usage
	Declared string // the bucket of its commands
	Placed   bool   // Position places its records
}

// Services has a node's services whose states get marks, by name. It does not change.
type Services map[string]Service

func (all Services) services() Services { return all }

// Host is a type that embeds Services. That gives host.Manager, which programs can import, no exported method.
type Host interface{ services() Services }

// Uses returns, by service, the bucket that a node has seen use the state.
func Uses(h Host) map[string]*Use {
	all := make(map[string]*Use)
	for name, s := range h.services() {
		if use := s.Usage.Known(); use != nil {
			all[name] = use
		}
	}
	return all
}

// Declared returns the bucket that a service's commands declare; false unless Position places its records.
func Declared(h Host, service string) (string, bool) {
	if s := h.services()[service]; s.Placed {
		return s.Declared, true
	}
	return "", false
}
