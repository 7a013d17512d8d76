package serve

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
)

// applyTestSettings lets the environment of a test change the clock and the version, and set failpoints.
func applyTestSettings(getenv func(string) string, cfg *ringcore.Config) error {
	now, clockErr := testClock(getenv, time.Now())
	if now != nil {
		cfg.Now = now
	}
	failpoint, failpointErr := failpoints(getenv)
	if failpoint != nil {
		cfg.Failpoint = failpoint
	}
	return cmp.Or(clockErr, failpointErr, ApplyTestVersion(getenv, cfg))
}

// testSetting returns an environment variable of tests, and refuses it outside a test. effect says what it does.
func testSetting(getenv func(string) string, name, effect string) (string, error) {
	text := getenv(name)
	if text != "" && getenv(base.TestEnv) != "1" {
		return "", base.Failf(base.ExitRefused, "unset it; for a test, set "+base.TestEnv+"=1 too", "%s is set, which %s", name, effect)
	}
	return text, nil
}

// TestClockEnv shifts the wall clock: SHIFT or SHIFT@AFTER, as 1h or -1h@20s.
const TestClockEnv = "RINGCORE_TEST_CLOCK"

// testClock is the wall clock that a test asks for: wrong by SHIFT once the process
// has run for AFTER. It is nil, which stands for the right one, without such a test.
func testClock(getenv func(string) string, started time.Time) (func() time.Time, error) {
	text, err := testSetting(getenv, TestClockEnv, "gives the node a wrong clock")
	if text == "" {
		return nil, err
	}
	shiftText, afterText, late := strings.Cut(text, "@")
	shift, err := time.ParseDuration(shiftText)
	var after time.Duration
	if err == nil && late {
		after, err = time.ParseDuration(afterText)
	}
	if err != nil {
		return nil, base.Usagef("write for example -1h or 1h@20s", "environment variable %s: %w", TestClockEnv, err)
	}
	return func() time.Time {
		now := time.Now()
		if now.Sub(started) < after {
			return now
		}
		return now.Add(shift)
	}, nil
}

// TestOffEnv turns fast paths off, for benchmarks; see [fastpath.Parse].
const TestOffEnv = "RINGCORE_TEST_OFF"

// testOff returns the fast paths that a test has turned off.
func testOff(getenv func(string) string) (fastpath.Off, error) {
	text, err := testSetting(getenv, TestOffEnv, "makes the node slow")
	if err != nil {
		return 0, err
	}
	off, err := fastpath.Parse(text)
	if err != nil {
		return 0, base.Usagef("write for example cork,leases", "environment variable %s: %w", TestOffEnv, err)
	}
	return off, nil
}

// Environment variables of tests, which count with base.TestEnv only: what a node says of its
// version, and capabilities that it claims besides its own.
const (
	TestVersionEnv      = "RINGCORE_TEST_VERSION"      // as 9.9
	TestCapabilitiesEnv = "RINGCORE_TEST_CAPABILITIES" // NAME=NEWEST or NAME=OLDEST-NEWEST, with a ! behind it if lasting; a comma between two
)

// ApplyTestVersion gives cfg the version and the capabilities that a test has set.
func ApplyTestVersion(getenv func(string) string, cfg *ringcore.Config) error {
	version, versionErr := testSetting(getenv, TestVersionEnv, "has the node claim another version")
	claims, claimsErr := testSetting(getenv, TestCapabilitiesEnv, "has the node claim other capabilities")
	if err := cmp.Or(versionErr, claimsErr); err != nil {
		return err
	}
	cfg.Version = cmp.Or(version, cfg.Version)
	for claim := range strings.SplitSeq(claims, ",") {
		if claim == "" {
			continue
		}
		k, err := parseCapability(claim)
		if err != nil {
			return base.Usagef("write NAME=NEWEST or NAME=OLDEST-NEWEST", "environment variable %s: %w", TestCapabilitiesEnv, err)
		}
		cfg.Capabilities = append(slices.Clip(cfg.Capabilities), k)
	}
	return nil
}

func parseCapability(claim string) (k ringcore.Capability, err error) {
	claim, k.Lasting = strings.CutSuffix(claim, "!")
	name, versions, _ := strings.Cut(claim, "=")
	oldest, newest, both := strings.Cut(versions, "-")
	if !both {
		oldest = "0"
		newest = versions
	}
	var errs [2]error
	k.Name = name
	k.Oldest, errs[0] = strconv.Atoi(oldest)
	k.Newest, errs[1] = strconv.Atoi(newest)
	return k, errors.Join(errs[:]...)
}

// FailpointEnv has a node fail at chosen moments of transfers; see wire.Failpoint. As
// with the clock of a test, it takes base.TestEnv too.
const FailpointEnv = "RINGCORE_FAILPOINT"

// ErrFailpoint is what an action "error" returns.
var ErrFailpoint = errors.New("a test's failpoint")

// failpoints is the hook that a test asks for; nil without one.
func failpoints(getenv func(string) string) (func(wire.Failpoint) error, error) {
	text, err := testSetting(getenv, FailpointEnv, "has the node fail")
	if text == "" {
		return nil, err
	}
	a := &failpointHook{passed: make(map[wire.Failpoint]int)}
	if file, named := strings.CutPrefix(text, "file:"); named {
		a.file = file
		return a.pass, nil
	}
	if err := a.set(text); err != nil {
		return nil, base.Usagef("write for example source-proposed=kill or target-stored=error@3", "environment variable %s: %w", FailpointEnv, err)
	}
	return a.pass, nil
}

// failpointHook is what is to happen at failpoints.
type failpointHook struct {
	file string // read at each pass, if not empty; with .sprung behind its name it lists the points that were acted at

	mu      sync.Mutex
	text    string // that actions were made from
	actions []failpointAction
	passed  map[wire.Failpoint]int // since text was set
}

// failpointAction is one POINT=ACTION@N.
type failpointAction struct {
	point  wire.Failpoint
	action string
	at     int           // 0: every time
	sleep  time.Duration // of action sleep
}

// pass is the hook.
func (a *failpointHook) pass(p wire.Failpoint) error {
	for _, t := range a.due(p) {
		switch t.action {
		case "kill":
			return signalSelf(syscall.SIGKILL)
		case "stop":
			return stopSelf()
		case "sleep":
			time.Sleep(t.sleep)
		default:
			return fmt.Errorf("%w: %s", ErrFailpoint, p)
		}
	}
	return nil
}

// due counts the pass and returns the actions for it.
func (a *failpointHook) due(p wire.Failpoint) []failpointAction {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.file != "" {
		b, err := os.ReadFile(a.file)
		if text := strings.TrimSpace(string(b)); err == nil && text != a.text {
			if err := a.set(text); err != nil {
				fmt.Fprintf(os.Stderr, "failpoints of %s: %v\n", a.file, err)
			}
		}
	}
	a.passed[p]++
	var all []failpointAction
	for _, t := range a.actions {
		if t.point == p && (t.at == 0 || t.at == a.passed[p]) {
			all = append(all, t)
		}
	}
	if a.file != "" && slices.ContainsFunc(all, func(t failpointAction) bool { return t.action == "stop" }) {
		a.actions = nil // another goroutine could stop the process again, right after it is continued
	}
	if a.file != "" && len(all) > 0 {
		if err := noteLine(a.file+".sprung", string(p)); err != nil { // before the process may be killed
			fmt.Fprintf(os.Stderr, "failpoint %s: %v\n", p, err)
		}
	}
	return all
}

// noteLine appends a line to a file.
func noteLine(file, line string) error {
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}

// set takes text in place of what was to happen.
func (a *failpointHook) set(text string) error {
	a.text = text
	a.actions = nil
	clear(a.passed)
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		t, err := parseAction(strings.TrimSpace(part))
		if err != nil {
			return err
		}
		a.actions = append(a.actions, t)
	}
	return nil
}

func parseAction(text string) (failpointAction, error) {
	point, rest, ok := strings.Cut(text, "=")
	t := failpointAction{point: wire.Failpoint(point), at: 1}
	if !ok || !t.point.Known() {
		return t, fmt.Errorf("%q: no such failpoint; there are %v", text, wire.Failpoints())
	}
	action, at, counted := strings.Cut(rest, "@")
	if counted && at != "every" {
		n, err := strconv.Atoi(at)
		if err != nil || n < 1 {
			return t, fmt.Errorf("%q: write @N, which pass, or @every", text)
		}
		t.at = n
	} else if counted {
		t.at = 0
	}
	var long string
	var err error
	t.action, long, _ = strings.Cut(action, ":")
	if t.action == "sleep" {
		t.sleep, err = time.ParseDuration(long)
	}
	switch t.action {
	case "kill", "stop", "error", "sleep":
		return t, err
	}
	return t, fmt.Errorf("%q: the action is kill, stop, error or sleep:DURATION", text)
}

// signalSelf sends this process a signal that it cannot handle.
func signalSelf(s syscall.Signal) error {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(s)
	}
	return errors.Join(ErrFailpoint, err)
}
