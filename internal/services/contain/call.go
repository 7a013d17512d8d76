package contain

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"strings"
	"time"
	"unicode"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
)

// Kind says what a handler is called for. The values are stored; see notes.go.
type Kind uint8

// The kinds.
const (
	none Kind = iota
	Command
	Query
	Cover
	Hook // Body is its name
	Timer
	Message
	TaskResult // the command that takes a task's result
	Task
	Sample // the replay of a workflow's run that a node makes after its start
)

var kindNames = map[Kind]string{
	Command: "command", Query: "query", Cover: "coverage query", Hook: "hook",
	Timer: "timer", Message: "message", TaskResult: "result", Task: "task", Sample: "replay of a sampled run",
}

func (k Kind) String() string { return kindNames[k] }

// deferred reports whether calls of this kind come again by themselves: a Sample at each start, the others since they are stored.
func (k Kind) deferred() bool { return k >= Timer && k <= Sample }

// Call describes one call of a handler. Its slices must not change while the handler runs.
type Call struct {
	Ctx       context.Context // the handler has a short while to return after it ends
	Kind      Kind
	Service   string
	Partition uint16
	Bucket    string
	Key, Body []byte
	ID, Due   uint64 // of a deferred call: they tell it from an equal one, and change when it is retried

	Try   Try           // of a task; may be nil
	Limit time.Duration // replaces Config.TaskLimit, unless it is zero

	Observer Observer // may be nil
}

// Observer is told of a call that is slow.
type Observer interface {
	// StillWorking is called at each tick of the watchdog after the call's first, with the time that it has run.
	// Ticks in which it has only waited for the node are left out. Run does not return meanwhile, so it must not block.
	StillWorking(name Name, age time.Duration)
}

// Only so many bytes of a call are noted, compared and shown. The body's include an idempotency key and a method's name.
const (
	maxService = 64
	maxBucket  = 32
	maxKey     = 96
	maxBody    = 288
)

func clip[T string | []byte](s T, most int) T { return s[:min(len(s), most)] }

// identity is the same for a call and its repeats, on all nodes that run the same program. A deferred call is known by
// its ID, since a task's result differs between runs. Another is known by what it asks for.
func (c *Call) identity(program uint64) uint64 {
	var room [noteSize]byte
	b := binary.BigEndian.AppendUint64(room[:0], program)
	b = append(b, byte(c.Kind))
	b = wire.AppendString(b, c.Service)
	b = wire.AppendString(b, clip(c.Bucket, maxBucket))
	b = wire.AppendBytes(b, clip(c.Key, maxKey))
	if c.Kind.deferred() {
		b = binary.BigEndian.AppendUint64(b, c.ID)
		b = binary.BigEndian.AppendUint64(b, c.Due)
	} else {
		b = binary.BigEndian.AppendUint16(b, c.Partition)
		b = append(b, clip(c.Body, maxBody)...)
	}
	h := fnv.New64a()
	_, _ = h.Write(b) // a hash takes everything
	return h.Sum64()
}

// Name is a call as people know it.
type Name struct {
	Service   string `json:"service"`
	Partition int    `json:"partition"`
	Bucket    string `json:"bucket,omitempty"`
	Key       string `json:"key,omitempty"`
	Kind      string `json:"kind"`
	Method    string `json:"method,omitempty"`
}

// Name says what c is, for the status.
func (c *Call) Name() Name {
	return Name{
		Service:   c.Service,
		Partition: int(c.Partition),
		Bucket:    printable(clip(c.Bucket, maxBucket)),
		Key:       printable(string(clip(c.Key, maxKey))),
		Kind:      c.Kind.String(),
		Method:    c.method(),
	}
}

// method is the name of a hook or of a typed method; empty if the body is of another form.
func (c *Call) method() string {
	if c.Kind == Hook {
		return string(c.Body)
	}
	return Method(c.Body)
}

// Method is the name of the typed method that body calls; empty if it has another form.
func Method(body []byte) string {
	name, _, ok := header.Method(body)
	if !ok || len(name) > maxBody || printable(string(name)) != string(name) {
		return ""
	}
	return string(name)
}

// LogAttrs names the key and the method of a call, for the log.
func LogAttrs(key, body []byte) []any {
	return []any{"key", printable(string(clip(key, maxKey))), "method", Method(body)}
}

// printable replaces what a terminal or a metric's label cannot show.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

func (n Name) String() string {
	s := "the " + n.Kind
	if n.Method != "" {
		s += fmt.Sprintf(" %q", n.Method)
	}
	if n.Key == "" {
		return fmt.Sprintf("%s of service %s in partition %d", s, n.Service, n.Partition)
	}
	return fmt.Sprintf("%s of service %s for key %q", s, n.Service, n.Key)
}

// attrs are n's fields for the log.
func (n Name) attrs(more ...any) []any {
	return append([]any{"service", n.Service, "partition", n.Partition, "key", n.Key, "kind", n.Kind, "method", n.Method}, more...)
}

// Failure is the error of a call whose handler has not returned, or was not begun. It wraps a *wire.Error.
type Failure struct {
	Reason Reason
	err    *wire.Error
}

// Reason says why a call has a Failure.
type Reason uint8

// The reasons.
const (
	Abandoned   Reason = iota + 1 // the handler has run for the limit
	Interrupted                   // it has outlasted its context, and may do better elsewhere
	Refused                       // it was not begun, because it has hung or ended processes before
	Postponed                     // it was not begun, and may be tried again in a moment
)

func fail(reason Reason, format string, args ...any) *Failure {
	code := wire.ServiceError
	if reason == Interrupted || reason == Postponed {
		code = wire.Unavailable
	}
	return &Failure{Reason: reason, err: wire.Errorf(code, format, args...)}
}

func (f *Failure) Error() string { return f.err.Message }

func (f *Failure) Unwrap() error { return f.err }

// Final reports whether the call itself is at fault, so that another try would fail too.
func (f *Failure) Final() bool { return f.Reason == Abandoned || f.Reason == Refused }

// MayRun reports whether the handler may still be running.
func (f *Failure) MayRun() bool { return f.Reason == Abandoned || f.Reason == Interrupted }
