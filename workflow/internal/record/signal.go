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
func StoreSignal(tx *ringcore.Tx, name string, at int64, value json.RawMessage) error {
	return storeSignal(tx, name, at, value, "")
}

// StoreEarlySignal is StoreSignal for a key without a run.
func StoreEarlySignal(tx *ringcore.Tx, name string, value json.RawMessage) error {
	return storeSignal(tx, name, tx.Now().UnixMicro(), value, tracesOf(tx).Traceparent())
}

func storeSignal(tx *ringcore.Tx, name string, at int64, value json.RawMessage, trace string) error {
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
	unread := unreadSignal{Number: number, At: at, Value: value, Trace: trace}
	if ahead := TimeOf(at).Sub(tx.Now()); ahead > SignalGrace {
		unread.Ahead = ahead.Microseconds()
	}
	return UnreadSignals.Put(tx, fmt.Sprintf("%s\x00%020d", name, number), unread)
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
