package record

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// maxUnread is how many unread signals of one name a key can have.
const maxUnread = 1000

// unreadSignal lies in SignalsMap under its name, a zero byte, and its number in 20 digits.
type unreadSignal struct {
	Number int64           `json:"number"`
	At     int64           `json:"at"`
	Value  json.RawMessage `json:"value"`
	// Ahead is by how much At was in the future, in microseconds, because the clocks had been set back.
	Ahead int64 `json:"ahead,omitzero"`
	// Trace is the span of a sampled signal that has come before its run, as a traceparent header.
	Trace string `json:"trace,omitempty"`

	Start json.RawMessage `json:"start,omitempty"` // as in Signal
	Own   bool            `json:"own,omitzero"`    // likewise
	Named bool            `json:"named,omitzero"`  // likewise
}

// Signal is a signal that arrives.
type Signal struct {
	Name  string
	Value json.RawMessage
	// Start is the arguments of the run that begins if the present one ends without reading the signal; usually nil.
	Start json.RawMessage
	// Own says that it was sent before the start that now waits for the key, so that it is not for the next run.
	Own bool
	// Named says that it names the execution of the present run. It is then also Own.
	Named bool
}

// UnreadSignals is the signals of a key that no step has taken.
var UnreadSignals = typed.Map[unreadSignal]{Name: SignalsMap}

// OldestSignal returns the next signal of a name.
func OldestSignal(tx *ringcore.Tx, name string) (key string, oldest unreadSignal, found bool) {
	for key, oldest := range UnreadSignals.Ascend(tx, name+"\x00", name+"\x01") {
		return key, oldest, true
	}
	return "", unreadSignal{}, false
}

// HasSignals reports whether the key has unread signals.
func HasSignals(tx *ringcore.Tx) bool {
	for range tx.Map(SignalsMap).Ascend(nil, nil) {
		return true
	}
	return false
}

// StoreSignal adds an unread signal.
func StoreSignal(tx *ringcore.Tx, g Signal, at int64) error { return storeSignal(tx, g, at, "") }

// StoreEarlySignal is StoreSignal for a key without a run.
func StoreEarlySignal(tx *ringcore.Tx, g Signal) error {
	return storeSignal(tx, g, tx.Now().UnixMicro(), hostOf(tx).Traceparent())
}

func storeSignal(tx *ringcore.Tx, g Signal, at int64, trace string) error {
	name, value := g.Name, g.Value
	if len(value) > MaxValue {
		return typed.Permanent(ringcore.Errorf(ringcore.CodeTooLarge, "the signal %q has %d bytes, over %d: store its value elsewhere", name, len(value), MaxValue))
	}
	var number int64
	for _, newest := range UnreadSignals.Descend(tx, name+"\x00", name+"\x01") {
		number = newest.Number + 1
		break
	}
	if _, oldest, _ := OldestSignal(tx, name); number-oldest.Number >= maxUnread {
		return ringcore.Errorf(ringcore.CodeRefused, "the key %q has %d unread signals %q: send this one when its run has read some", tx.Key(), maxUnread, name)
	}
	unread := unreadSignal{Number: number, At: at, Value: value, Trace: trace, Start: g.Start, Own: g.Own, Named: g.Named}
	if ahead := TimeOf(at).Sub(tx.Now()); ahead > SignalGrace {
		unread.Ahead = ahead.Microseconds()
	}
	return UnreadSignals.Put(tx, fmt.Sprintf("%s\x00%020d", name, number), unread)
}

// DropNamedSignals deletes the unread signals that name the key's run, and returns their names.
func DropNamedSignals(tx *ringcore.Tx) (names []string) {
	var keys []string
	for key, g := range UnreadSignals.Ascend(tx, "", "") {
		if g.Named {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		tx.Map(SignalsMap).Delete([]byte(key))
		name, _, _ := strings.Cut(key, "\x00")
		names = append(names, name)
	}
	return names
}

// Successor is the start of a run that an unread signal asks for.
type Successor struct {
	Args json.RawMessage
	At   int64 // when the signal has arrived

	key    string
	signal unreadSignal
}

// NextSuccessor returns that of the oldest signal which asks for one; nil if none does.
func NextSuccessor(tx *ringcore.Tx) (next *Successor) {
	for key, g := range UnreadSignals.Ascend(tx, "", "") {
		if g.Start != nil && (next == nil || g.At < next.At) {
			next = &Successor{Args: g.Start, At: g.At, key: key, signal: g}
		}
	}
	return next
}

// NoteStarted leaves the signal as an ordinary one, so that a function which never reads it cannot loop.
func (s *Successor) NoteStarted(tx *ringcore.Tx) {
	s.signal.Start = nil
	tx.Fail(UnreadSignals.Put(tx, s.key, s.signal))
}

// SignalPatience is how long a signal may wait for its run to start before status warns.
const SignalPatience = 24 * time.Hour

// UnreadCounts returns how many unread signals the run has of each name.
func (st *Store) UnreadCounts() map[string]int {
	if !st.MayHave(StoredSignals) {
		return nil
	}
	return UnreadCounts(st.tx)
}

// UnreadCounts returns how many unread signals the key has of each name.
func UnreadCounts(tx *ringcore.Tx) (counts map[string]int) {
	for key := range tx.Map(SignalsMap).Ascend(nil, nil) {
		if counts == nil {
			counts = make(map[string]int)
		}
		name, _, _ := strings.Cut(string(key), "\x00")
		counts[name]++
	}
	return counts
}

// SignalGrace is how long after its due time a timer may still lose to a signal.
const SignalGrace = time.Second
