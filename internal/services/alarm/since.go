package alarm

import (
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// timesFile is what a node remembers of each alarm: since when it has had that version, and when it is first due.
type timesFile struct {
	path string
	log  *slog.Logger

	mu    sync.Mutex
	times map[string]time.Time
}

func (a *alarm) firstDueKey() string { return a.service + "/" + a.Name }
func (a *alarm) sinceKey() string    { return a.firstDueKey() + "/" + a.Version }

// recall gives each alarm its time "since", and forgets the alarms that are gone.
func (f *timesFile) recall(set Set, now time.Time) {
	var stored map[string]time.Time
	if b, err := os.ReadFile(f.path); err == nil {
		_ = json.Unmarshal(b, &stored) // without the file, all alarms count as new
	}
	f.times = make(map[string]time.Time)
	for _, a := range set {
		a.since = now.UTC()
		firstDue, known := stored[a.firstDueKey()]
		if known {
			f.times[a.firstDueKey()] = firstDue
		}
		switch since, sameVersion := stored[a.sinceKey()]; {
		case sameVersion && since.Before(now):
			a.since = since
		case known && !firstDue.After(now): // the cluster may have been down then
			a.since = firstDue.Add(-time.Second)
		}
		f.times[a.sinceKey()] = a.since
	}
	if !maps.EqualFunc(stored, f.times, time.Time.Equal) {
		f.save()
	}
}

// noteNext records the time of an alarm's next call, unless it has been due before.
func (f *timesFile) noteNext(a *alarm, next, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	firstDue, known := f.times[a.firstDueKey()]
	wasDue := known && !firstDue.After(now)
	if wasDue || next.IsZero() || next.Equal(firstDue) {
		return
	}
	f.times[a.firstDueKey()] = next
	f.save()
}

func (f *timesFile) save() {
	b, err := json.Marshal(f.times)
	if err == nil {
		err = system.ReplaceFile(f.path, b)
	}
	if err != nil {
		f.log.Warn("start times of alarms not saved", "err", err)
	}
}
