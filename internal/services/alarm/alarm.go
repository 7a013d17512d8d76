// Package alarm calls the commands of typed.Alarm, at the times that they ask for.
//
// Each node does so by itself, and stores no record for it. A new cluster thus stays empty until an alarm has work to
// do, and can still be joined to another one, restored into, or made a standby.
package alarm

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/vnodes"
)

const (
	callTimeout = 10 * time.Second
	firstPause  = 50 * time.Millisecond
	maxPause    = 5 * time.Second
	// maxSleep bounds how late an alarm is after the clock was set forward.
	maxSleep = time.Minute
	// loggedFailure is the number of failures in a row that is logged. They take longer than any failover.
	loggedFailure = 30
)

// Declaration is typed.Alarm.
type Declaration struct {
	Name, Key, Needs, Version, VersionCapability string
	CopyWhilePaused                              bool
}

// Args are the arguments of an alarm's command: see typed.AlarmHistory. Its reply is the time of the next call.
type Args struct {
	Version string    `json:"version"`
	Since   time.Time `json:"since"`
	Agreed  time.Time `json:"agreed,omitzero"`
	Earlier []Args    `json:"earlier,omitempty"`
	Copied  bool      `json:"copied,omitempty"`
	Paused  bool      `json:"paused,omitempty"`
	Presence
}

// Presence says since when a node has had an alarm without a break, in any version.
type Presence struct {
	Unbroken time.Time `json:"unbroken,omitzero"`
	PutBack  bool      `json:"put_back,omitempty"`
}

// presenceRelease is the first release that knows a Presence. An older one would warn of its fields.
const presenceRelease = 6

// declarer is a vnode with alarms.
type declarer interface {
	DeclaredAlarms() []Declaration
	DeclaredCapabilities() []string
}

// Declared returns the alarms of a service.
func Declared(s vnodes.Service) []Declaration {
	if vnode, ok := s.New(0).(declarer); ok {
		return vnode.DeclaredAlarms()
	}
	return nil
}

// Node is what alarms need of their node. Its functions are called from any goroutine.
type Node struct {
	Now        func() time.Time
	Primary    func(service string) bool // false while it is restored or on a standby
	Paused     func(service string) bool
	Capability func(name string) int
	Leaving    func() bool
	Changed    func() <-chan struct{} // closed when Primary, Paused, Capability or Leaving may have changed
	Command    func(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Log        *slog.Logger
}

// Set is the alarms of one node.
type Set []*alarm

type alarm struct {
	Declaration
	node         Node
	service      string
	capabilities []string // that the service declares
	file         *historyFile
	wake         chan struct{}

	mu       sync.Mutex // guards the fields below
	next     time.Time  // the reply to the last call
	versions []int      // of the capabilities at that call; nil if another call is needed
}

// Open returns the alarms of the services. The file at path records since when the node has had each.
func Open(node Node, services []vnodes.Service, path string) Set {
	var set Set
	file := &historyFile{path: path, log: node.Log}
	for _, s := range services {
		vnode, ok := s.New(0).(declarer)
		if !ok {
			continue
		}
		for _, d := range vnode.DeclaredAlarms() {
			set = append(set, &alarm{Declaration: d, node: node, file: file, service: s.Name, capabilities: vnode.DeclaredCapabilities(), wake: make(chan struct{}, 1)})
		}
	}
	file.recall(set, node.Now())
	return set
}

// Run calls the alarms until ctx ends.
func (set Set) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, a := range set {
		running.Go(func() { a.run(ctx) })
		running.Go(func() { a.awaitLeave(ctx) })
	}
	running.Wait()
}

// Wake has the alarms look at the clock and at their node again.
func (set Set) Wake() {
	for _, a := range set {
		system.Wake(a.wake)
	}
}

// BeforeCopy calls the alarms, because their records are about to be copied to
// where no node has their history. A failure must not stop that copy, so it is only logged.
func (set Set) BeforeCopy(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, a := range set {
		a.announceCopy(ctx)
	}
}

// History is what the node remembers of one alarm.
type History struct {
	Service, Name string
	Args          Args
}

// Histories returns that of each alarm.
func (set Set) Histories() (all []History) {
	for _, a := range set {
		all = append(all, History{Service: a.service, Name: a.Name, Args: a.file.argsOf(a)})
	}
	return all
}

// Due returns the next calls, for a simulation that skips idle time.
func (set Set) Due() (all []clustertime.Due) {
	for _, a := range set {
		if at, wanted := a.due(); wanted {
			all = append(all, clustertime.Due{Service: a.service, Lane: a.Name, At: at})
		}
	}
	return all
}

func (a *alarm) run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		changed := a.node.Changed()
		args := a.file.argsOf(a) // also during a pause
		if wait := a.untilDue(); wait > 0 {
			select {
			case <-time.After(wait):
			case <-changed:
			case <-a.wake:
			case <-ctx.Done():
			}
			continue
		}
		err := a.call(ctx, args)
		if err == nil {
			failures = 0
			continue
		}
		failures++
		if failures == loggedFailure {
			a.node.Log.Warn("an alarm keeps failing, and is tried again", "service", a.service, "method", a.Name, "err", err)
		}
		system.Sleep(ctx, system.Backoff{First: firstPause, Limit: maxPause}.Delay(failures-1))
	}
}

// awaitLeave announces a copy when the node begins to leave, since its history goes with it.
func (a *alarm) awaitLeave(ctx context.Context) {
	for changed := a.node.Changed(); !a.node.Leaving(); changed = a.node.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a.announceCopy(ctx)
}

func (a *alarm) announceCopy(ctx context.Context) {
	args := a.file.argsOf(a)
	args.Copied = true
	args.Paused = a.node.Paused(a.service)
	_, wanted := a.due()
	if args.Paused {
		wanted = a.CopyWhilePaused && a.enabled()
	}
	if !wanted {
		return
	}
	if _, err := a.command(ctx, args); err != nil {
		a.node.Log.Warn("an alarm was not told of a copy of its records", "service", a.service, "method", a.Name, "err", err)
	}
}

// enabled reports whether the alarm may be called, apart from a pause.
func (a *alarm) enabled() bool {
	lacking := a.Needs != "" && a.node.Capability(a.Needs) == 0
	return !lacking && a.node.Primary(a.service)
}

func (a *alarm) untilDue() time.Duration {
	at, wanted := a.due()
	if !wanted {
		return maxSleep
	}
	return min(at.Sub(a.node.Now()), maxSleep)
}

// due returns the time of the next call, if one is wanted.
func (a *alarm) due() (at time.Time, wanted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !a.enabled(), a.node.Paused(a.service):
		a.versions = nil
		return time.Time{}, false
	case a.versions == nil, !slices.Equal(a.versions, a.versionsInUse()):
		return time.Time{}, true
	}
	return a.next, !a.next.IsZero()
}

func (a *alarm) versionsInUse() []int {
	versions := make([]int, len(a.capabilities))
	for i, name := range a.capabilities {
		versions[i] = a.node.Capability(name)
	}
	return versions
}

func (a *alarm) call(ctx context.Context, args Args) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	versions := a.versionsInUse()
	next, err := a.command(ctx, args)
	if err != nil {
		return err
	}
	if !next.IsZero() && !next.After(a.node.Now()) { // the leader's clock may be behind this one
		system.Sleep(ctx, firstPause)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next = next
	a.versions = versions
	return nil
}

func (a *alarm) command(ctx context.Context, args Args) (next time.Time, err error) {
	if a.node.Capability(release.Capability) < presenceRelease {
		args.Presence = Presence{}
	}
	encoded, err := json.Marshal(args)
	if err != nil {
		return next, err
	}
	reply, err := a.node.Command(ctx, a.service, wire.Call{Key: []byte(a.Key), Body: append(wire.AppendString(nil, a.Name), encoded...)})
	if err != nil {
		return next, err
	}
	err = json.Unmarshal(reply, &next)
	return next, err
}
