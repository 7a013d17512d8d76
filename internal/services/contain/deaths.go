package contain

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// A death is the end of a process, as evidence against one call that was running.
//
// A crash report names the call that has caused it, and two such deaths convict a call. But os.Exit and a lack of memory
// look like kill -9, which meets innocent calls all the time. Those differ in that a guilty call dies each time, and
// about equally long after its start. So without a report a deferred call is convicted by a series of deaths at the same
// age, and a long series unless the age is so short that chance hardly hits it.
const (
	reportedDeaths = 2
	quickDeaths    = 3 // of a command, in its first moment
	slowDeaths     = 6

	// deathsKept is how long a death counts. One of another binary never does, so a new release starts afresh.
	deathsKept = 30 * time.Minute

	// A suspect waits between once and twice this long before its next run. Meanwhile the nodes that it has ended are back
	// and tell of that, and calls that have only died together get apart.
	suspectWait = 3 * time.Second

	maxOwnDeaths    = 256
	maxSharedDeaths = 32
)

type death struct {
	Call     uint64        `json:"call"` // its identity
	At       time.Time     `json:"at"`   // when the node was started again
	Age      time.Duration `json:"age_ns"`
	Reported bool          `json:"reported,omitempty"`
	Kind     Kind          `json:"kind"`
	Name     Name          `json:"name"` // only of this node's deaths
}

const deathFormat = "%x:%d:%d:%t:%d"

// shared is d as other nodes get it.
func (d *death) shared() string {
	return fmt.Sprintf(deathFormat, d.Call, d.At.UnixMilli(), d.Age/tick, d.Reported, d.Kind)
}

func parseDeath(s string) (d death, ok bool) {
	var at, ticks int64
	_, err := fmt.Sscanf(s, deathFormat, &d.Call, &at, &ticks, &d.Reported, &d.Kind)
	d.At = time.UnixMilli(at)
	d.Age = time.Duration(ticks) * tick
	return d, err == nil
}

func (d death) expired() bool { return time.Since(d.At).Abs() > deathsKept }

// verdict is what the deaths of one call mean for it.
type verdict uint8

const (
	innocent verdict = iota
	suspected
	convicted
)

// judge returns the verdict on a call with these deaths, the latest first.
func judge(all []death) verdict {
	reported := 0
	for _, d := range all {
		if d.Reported {
			reported++
		}
	}
	latest := all[0]
	series := 1
	for series < len(all) && (all[series].Age-latest.Age).Abs() <= tick+latest.Age/10 {
		series++
	}
	switch {
	case reported >= reportedDeaths:
		return convicted
	case !latest.Kind.deferred():
		return innocent // only the caller can wait
	case series >= slowDeaths, series >= quickDeaths && latest.Kind != Task && latest.Age <= tick:
		return convicted
	case reported > 0, series > 1:
		return suspected
	}
	return innocent
}

// suspect is a call that is not innocent.
type suspect struct {
	verdict verdict
	deaths  []death
}

// deaths is the evidence that a node has.
type deaths struct {
	program uint64  // constant after Remember
	own     []death // the weightiest first; constant after Remember

	suspects atomic.Pointer[map[uint64]suspect] // by identity; nil if there are none

	mu    sync.Mutex
	waits map[uint64]time.Time // until when, by identity
}

// admit returns why c may not run now; nil if it may.
func (d *deaths) admit(c *Call) *Failure {
	suspects := d.suspects.Load()
	if suspects == nil {
		return nil
	}
	id := c.identity(d.program)
	s, ok := (*suspects)[id]
	switch {
	case !ok || s.deaths[0].expired():
		return nil
	case s.verdict == convicted:
		return fail(Refused, "%s was running at %d deaths of a node's process, and is taken for their cause: the nodes' logs say more", c.Name(), len(s.deaths))
	case time.Now().Before(d.waitEnds(id)):
		return fail(Postponed, "%s waits for a moment, because it was running at the death of a node's process", c.Name())
	}
	return nil
}

// waitEnds returns when a suspect may run. Its wait begins with the first question.
func (d *deaths) waitEnds(id uint64) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waits[id].IsZero() {
		d.waits[id] = time.Now().Add(suspectWait + system.Below(suspectWait))
	}
	return d.waits[id]
}

// troubles lists the calls that have ended this node's process, or are suspected of that.
func (d *deaths) troubles() (all []Trouble) {
	suspects := d.suspects.Load()
	listed := make(map[uint64]bool)
	for _, own := range d.own {
		guilty := own.Reported || suspects != nil && (*suspects)[own.Call].verdict == convicted
		if guilty && !own.expired() && !listed[own.Call] && len(all) < maxTroubles {
			listed[own.Call] = true
			all = append(all, Trouble{Name: own.Name, State: Crashed, Age: time.Since(own.At)})
		}
	}
	return all
}

// Deaths returns what other nodes need to know of this node's deaths, for their Learn.
func (p *Pool) Deaths() (shared []string) {
	for _, d := range p.deaths.own[:min(len(p.deaths.own), maxSharedDeaths)] {
		shared = append(shared, d.shared())
	}
	return shared
}

// Learn judges all calls anew, by this node's deaths and those of all others.
func (p *Pool) Learn(others []string) {
	all := slices.Clone(p.deaths.own)
	for _, s := range others {
		if d, ok := parseDeath(s); ok {
			all = append(all, d)
		}
	}
	all = slices.DeleteFunc(all, death.expired)
	slices.SortFunc(all, func(a, b death) int { return b.At.Compare(a.At) })
	byCall := make(map[uint64][]death)
	for _, d := range all {
		byCall[d.Call] = append(byCall[d.Call], d)
	}
	suspects := make(map[uint64]suspect)
	for id, its := range byCall {
		if v := judge(its); v != innocent {
			suspects[id] = suspect{v, its}
		}
	}
	p.deaths.mu.Lock()
	defer p.deaths.mu.Unlock()
	waits := make(map[uint64]time.Time)
	for id := range suspects {
		waits[id] = p.deaths.waits[id]
	}
	p.deaths.waits = waits
	if len(suspects) == 0 {
		p.deaths.suspects.Store(nil)
		return
	}
	p.deaths.suspects.Store(&suspects)
}

// Remember learns from the files in dir which calls were running when the last process ended, and notes this one's calls
// there. It precedes all other use of the pool. With captureReports, crashes are reported there too, in place of any file
// that the program has set with debug.SetCrashOutput.
func (p *Pool) Remember(dir string, captureReports bool) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	running := filepath.Join(dir, "running")
	last, err := readNotes(running)
	if err != nil {
		return err
	}
	p.deaths.program = thisProgram()
	p.deaths.own, err = addDeaths(filepath.Join(dir, "deaths.json"), p.examine(last))
	p.Learn(nil)
	report := ""
	release := func() {}
	if captureReports && err == nil {
		report, release, err = captureCrashes(dir)
	}
	if err != nil {
		return err
	}
	if p.notes, err = createNotes(running, p.deaths.program, report); err != nil {
		release()
		return err
	}
	p.notes.release = release
	return nil
}

// examine logs how the last process has ended, and returns that as deaths. If its report blames a call, the others are
// innocent. Without one, callers' calls do not count: an equal one may be running at any time.
func (p *Pool) examine(last lastRun) (all []death) {
	guilty := culprits(readStart(last.crashReport))
	blamed := func(c lastCall) bool { return slices.Contains(guilty, c.goroutine) }
	reported := slices.ContainsFunc(last.calls, blamed)
	for _, c := range last.calls {
		switch {
		case blamed(c):
			p.cfg.Logger.Error("handler has ended the last process", c.Name().attrs("file", last.crashReport)...)
		case reported || !c.Kind.deferred():
			continue
		case len(all) < maxTroubles:
			p.cfg.Logger.Info("handler was running when the last process ended", c.Name().attrs("elapsed", c.age)...)
		}
		all = append(all, death{Call: c.identity(last.program), At: time.Now(), Age: c.age, Reported: reported, Kind: c.Kind, Name: c.Name()})
	}
	return all
}

// addDeaths adds to the deaths in the file at path, and returns those that count, the weightiest first.
func addDeaths(path string, more []death) (all []death, err error) {
	if stored, err := os.ReadFile(path); err == nil && json.Unmarshal(stored, &all) != nil {
		all = nil // they only save some deaths
	}
	all = slices.DeleteFunc(append(all, more...), death.expired)
	weight := func(d death) int {
		switch {
		case d.Reported:
			return 2
		case d.Kind != Task: // many more tasks run at a time
			return 1
		}
		return 0
	}
	slices.SortFunc(all, func(a, b death) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)), b.At.Compare(a.At), cmp.Compare(a.Age, b.Age))
	})
	all = all[:min(len(all), maxOwnDeaths)]
	if len(more) == 0 {
		return all, nil
	}
	stored, err := json.Marshal(all)
	return all, errors.Join(err, system.ReplaceFile(path, stored))
}
