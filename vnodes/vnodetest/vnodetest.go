package vnodetest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"
	"unicode"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Inputs are the requests that the suite sends to a service. None may make it panic.
type Inputs struct {
	// Commands run one after the other. Several should be addressed to one key, and
	// some should delete, if the service can. At least one is needed.
	Commands []wire.Call
	Queries  []wire.Call // asked when all commands have run
	Covers   [][]byte    // bodies of coverage queries
	// MayOverwrite names the commands of a Merger that may by design undo a concurrent
	// command, or be undone by it. They are not checked for lost updates. None if nil.
	MayOverwrite func(command wire.Call) bool
	// RunTasks has each task run once, so that the command that takes its result is checked too. Set it if the tasks
	// may run in a test.
	RunTasks bool
}

// Run checks service and reports what is wrong as failures of t, one subtest for
// each law.
func Run(t *testing.T, service vnodes.Service, in Inputs) {
	t.Helper()
	if len(in.Commands) == 0 {
		t.Fatal("vnodetest: Inputs.Commands is empty, so that there is nothing to check")
	}
	s := &suite{service: service, in: in}
	s.check(t)
	fullest := s
	defer func() { fullest.logWarnings(t) }()
	if !s.exact() {
		return
	}
	more, err := s.within(t).withDeferred()
	if err != nil {
		t.Error(err)
	} else if more != nil {
		fullest = more
		t.Run("Deferred", more.check)
	}
}

// logWarnings logs what the service warns of while it answers the inputs. The laws report what else goes wrong.
func (s *suite) logWarnings(t *testing.T) {
	t.Helper()
	for _, w := range s.within(t).warnings() {
		t.Log("warning:", w)
	}
}

// warnings runs the commands and queries, and returns the warnings that they raise.
func (s *suite) warnings() (lines []string) {
	_ = s.withNode(0, all, func(n *node, _ []outcome) error {
		_, err := n.askAll()
		for _, w := range n.m.Warnings() {
			lines = append(lines, w.String())
		}
		return err
	})
	slices.Sort(lines)
	return lines
}

// check checks each law in a subtest.
func (s *suite) check(t *testing.T) {
	for _, c := range checks() {
		t.Run(c.name, func(t *testing.T) {
			if err := c.run(s.within(t)); err != nil {
				t.Error(err)
			}
		})
	}
}

// within returns s with the files and the log of t.
func (s *suite) within(t *testing.T) *suite {
	own := *s
	own.tempDir = t.TempDir
	own.log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	return &own
}

// suite is what a check works with.
type suite struct {
	service vnodes.Service
	in      Inputs
	due     map[int]time.Time // of the commands that are deferred ones, by number
	tempDir func() string
	log     *slog.Logger
}

func (s *suite) replicas() int { return cmp.Or(s.service.N, ring.DefaultReplicas) }

// exact reports whether all commands of a partition run on one replica at a time.
func (s *suite) exact() bool {
	if s.service.New == nil {
		return false // opening the service reports this
	}
	switch s.service.New(0).(type) {
	case vnodes.Merger, vnodes.BlindCommander:
		return false
	}
	return true
}

// check is one law. It returns nil if the law holds, also because the vnode does
// not have the ability that it is about.
type check struct {
	name string
	run  func(*suite) error
}

func checks() []check {
	return []check{
		{"Restart", checkRestart},
		{"Query", checkQuery},
		{"Cover", checkCover},
		{"CoverStops", checkCoverStops},
		{"Merge", checkMerge},
		{"Concurrent", checkConcurrent},
		{"Resolve", checkResolve},
		{"Replicas", checkReplicas},
		{"Blind", checkBlind},
		{"Malformed", checkMalformed},
	}
}

// withNode runs fn on a new node in memory that every command, or those that wanted
// picks by their number, has been run on.
func (s *suite) withNode(id nodeNumber, wanted func(i int) bool, fn func(*node, []outcome) error) error {
	n, err := s.open(id, "")
	if err != nil {
		return err
	}
	outcomes, err := n.runAll(s.in.Commands, wanted)
	if err == nil {
		err = fn(n, outcomes)
	}
	return errors.Join(err, n.close())
}

func all(int) bool { return true }

// title names one input for people.
func title(kind string, i int, c *wire.Call) string {
	if c.Flags&wire.CallDeliver != 0 {
		kind = "deferred " + kind
	}
	return fmt.Sprintf("%s %d (bucket %q, key %q, body %q)", kind, i, c.Bucket, c.Key, brief(c.Body))
}

// brief is b, shortened.
func brief(b []byte) string {
	if len(b) > 60 {
		return fmt.Sprintf("%s… %d bytes", b[:60], len(b))
	}
	return string(b)
}

// rounds is how often a difference must recur to count. A random trait passes that with a probability
// of at most 4^-rounds.
const rounds = 14

// A trial produces outcomes in two ways that a law says are equivalent. The lists have the same length.
type trial func() (got, want []outcome, err error)

// difference is a pair of outcomes that should be equal, and their index.
type difference struct {
	at        int
	got, want *outcome
}

// compare returns the first difference that random numbers and the machine's clock do not explain; nil if
// there is none. It repeats the trial until no trait is left that want has had every time, and got never.
func compare(try trial) (*difference, error) {
	got, want, err := try()
	if err != nil {
		return nil, err
	}
	suspects := make(map[int]traits)
	for i := range want {
		if !got[i].equal(&want[i]) {
			suspects[i] = want[i].traits()
		}
	}
	for round := 1; ; round++ {
		for i, left := range suspects {
			always := want[i].traits()
			never := got[i].traits()
			maps.DeleteFunc(left, func(t trait, _ bool) bool { return !always[t] || never[t] })
			if len(left) == 0 {
				delete(suspects, i)
			}
		}
		if len(suspects) == 0 {
			return nil, nil
		}
		if round == rounds {
			i := slices.Min(slices.Collect(maps.Keys(suspects)))
			return &difference{i, &got[i], &want[i]}, nil
		}
		if got, want, err = try(); err != nil {
			return nil, err
		}
	}
}

// trait is one fact about an outcome, such as the third word of its reply. Random parts of an outcome leave
// the traits of its other parts unchanged.
type trait struct {
	part, kind string
	at         int
	value      string
}

type traits map[trait]bool

func (o *outcome) traits() traits {
	all := traits{{kind: "code", at: int(o.code)}: true, {kind: "writes", at: len(o.effect)}: true}
	all.add("reply", o.body)
	for i, w := range o.effect {
		part := fmt.Sprint("write ", i)
		all[trait{part, "stamp", int(w.Record.Flags), fmt.Sprint(w.Record.Stamp)}] = true
		all.add(part+" key", w.Key)
		all.add(part+" value", w.Record.Value)
	}
	return all
}

// add adds the traits of b: all of it, its bytes counted from either end, and its words.
func (all traits) add(part string, b []byte) {
	const most = 1024
	words := bytes.FieldsFunc(b, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	all[trait{part, "all", 0, string(b)}] = true
	all[trait{part, "bytes", len(b), ""}] = true
	all[trait{part, "words", len(words), ""}] = true
	for i := range min(len(b), most) {
		all[trait{part, "byte", i, string(b[i : i+1])}] = true
		all[trait{part, "byte", -1 - i, string(b[len(b)-1-i : len(b)-i])}] = true
	}
	for i, w := range words[:min(len(words), most)] {
		all[trait{part, "word", i, string(w)}] = true
	}
}
