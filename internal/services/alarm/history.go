package alarm

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// historyFile keeps the Args of a node's alarms through restarts.
type historyFile struct {
	path string
	log  *slog.Logger

	mu    sync.Mutex
	args  map[string]Args // by alarm.id
	saved []byte
}

func (a *alarm) id() string { return a.service + "/" + a.Name }

// recall notes which alarms are new or changed. It keeps those that are gone if all members have had them, since a
// release may bring them back.
func (f *historyFile) recall(set Set, now time.Time) {
	stored := f.load()
	f.args = maps.Clone(stored)
	maps.DeleteFunc(f.args, func(_ string, args Args) bool { return len(args.agreedVersions()) == 0 })
	for id, args := range f.args {
		args.Presence = Presence{PutBack: true} // if it ever returns; the next loop replaces those that are here
		f.args[id] = args
	}
	for _, a := range set {
		args, known := stored[a.id()]
		presence := args.Presence
		if presence.Unbroken.IsZero() || presence.Unbroken.After(now) {
			presence.Unbroken = now.UTC()
		}
		switch {
		case !known, args.Since.After(now):
			args = Args{Version: a.Version, Since: now.UTC()}
		case args.Version != a.Version:
			args = Args{Version: a.Version, Since: now.UTC(), Earlier: args.agreedVersions()}
		}
		args.Presence = presence
		f.args[a.id()] = args
	}
	if len(stored)+len(set) > 0 {
		f.save()
	}
}

// agreedVersions returns the latest versions that all members have had, the oldest first.
func (args Args) agreedVersions() []Args {
	const kept = 8
	all := args.Earlier
	if !args.Agreed.IsZero() {
		args.Earlier = nil
		args.Presence = Presence{}
		all = append(all, args)
	}
	return all[max(len(all)-kept, 0):]
}

// ForHandler returns args as a handler of that version sees them. A caller with another version tells it nothing, unless
// the caller's history is about to be lost.
func (args Args) ForHandler(version string, now time.Time) Args {
	if args.Version == version {
		return args
	}
	seen := Args{Version: version, Since: now, Paused: args.Paused, Presence: args.Presence}
	if args.Copied {
		seen.Earlier = args.agreedVersions()
		seen.Copied = len(seen.Earlier) > 0
	}
	return seen
}

// load leaves out what it cannot read. Those alarms count as new.
func (f *historyFile) load() map[string]Args {
	f.saved, _ = os.ReadFile(f.path)
	var entries map[string]json.RawMessage
	_ = json.Unmarshal(f.saved, &entries)
	stored := make(map[string]Args)
	for key, entry := range entries {
		var args Args
		switch parts := strings.SplitN(key, "/", 3); {
		case json.Unmarshal(entry, &args) == nil:
			stored[key] = args
		case len(parts) == 3 && json.Unmarshal(entry, &args.Since) == nil: // the first format: a time by service/name/version
			args.Version = parts[2]
			stored[parts[0]+"/"+parts[1]] = args
		}
	}
	return stored
}

// argsOf returns the arguments for a call of a. It notes the time at which all members first have its version.
func (f *historyFile) argsOf(a *alarm) Args {
	f.mu.Lock()
	defer f.mu.Unlock()
	args := f.args[a.id()]
	switch {
	case !a.node.Primary(a.service): // the releases of another cluster count
		args = Args{Version: args.Version, Since: args.Since, Presence: args.Presence}
	case args.Agreed.IsZero() && a.VersionCapability != "" && a.node.Capability(a.VersionCapability) > 0:
		args.Agreed = a.node.Now().UTC()
	default:
		return args
	}
	f.args[a.id()] = args
	f.save()
	return args
}

func (f *historyFile) save() {
	b, err := json.Marshal(f.args)
	if err == nil && !bytes.Equal(b, f.saved) {
		err = system.ReplaceFile(f.path, b)
	}
	if err != nil {
		f.log.Warn("history of alarms not saved", "err", err)
		return
	}
	f.saved = b
}
