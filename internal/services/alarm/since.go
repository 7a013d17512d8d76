package alarm

import (
	"encoding/json"
	"maps"
	"os"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// recall gives each alarm the time since which the node has had it, and updates the file of those times.
func (set Set) recall(path string, now time.Time) error {
	var stored map[string]time.Time
	if b, err := os.ReadFile(path); err == nil {
		_ = json.Unmarshal(b, &stored) // without the file, all alarms count as new
	}
	current := make(map[string]time.Time)
	for _, a := range set {
		id := a.service + "/" + a.Name + "/" + a.Version
		a.since = stored[id]
		if a.since.IsZero() || a.since.After(now) {
			a.since = now.UTC()
		}
		current[id] = a.since
	}
	if maps.EqualFunc(stored, current, time.Time.Equal) {
		return nil
	}
	b, err := json.Marshal(current)
	if err != nil {
		return err
	}
	return system.ReplaceFile(path, b)
}
