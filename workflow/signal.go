package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// Signal declares a value that runs wait for, such as an approval. Pass it to [Service].
type Signal[T any] struct {
	Service string
	Name    string // unique among the service's commands, signals and workflows; keep it stable across releases
	// Public lets end users send it to the runs that they have started. For other rules, write a public command that
	// checks its caller, and sends the signal with Command().Send.
	Public bool
}

// maxUnread is how many unread signals of one name a key can have.
const maxUnread = 1000

// Command returns the typed command that delivers the signal. Use that command's Send method to signal from inside
// a handler, or its Once method to add an idempotency key.
func (g Signal[T]) Command() typed.Command[T, struct{}] {
	return typed.Command[T, none]{Service: g.Service, Name: g.Name, Public: g.Public}
}

// Send stores the signal for the run under key. A run reads the signals of one name in the order in which they
// arrived. The run need not have started yet. While an ended run is kept (see Workflow.Keep), Send fails with
// ringcore.ErrConflict. After that it succeeds, and the signal waits for the next run under key.
func (g Signal[T]) Send(ctx context.Context, on typed.Caller, key string, value T) error {
	_, err := g.Command().Do(ctx, on, key, value)
	return err
}

// Next is a step that receives one signal. It consumes the oldest unread signal only when you wait for the step, or
// when [Run.First] returns it.
func (g Signal[T]) Next(w *Run) *Future[T] {
	s := w.take(target{kind: signalStep, name: g.Name}, nil, func(*step) error {
		if g.Service != w.service.name || w.service.signals[g.Name] == nil {
			return w.service.unregistered("signal")
		}
		return nil
	})
	return newFuture[T](w, s, nil)
}

func (g Signal[T]) register(s *service) typed.Methods {
	s.signals[g.Name] = inspect[T]
	return typed.Methods{g.Command().By(func(tx *ringcore.Tx, value T) (none, error) {
		encoded, err := typed.Encode(tx, nil, value, nil)
		if err != nil {
			return none{}, err
		}
		return none{}, s.signal(tx, g.Name, encoded)
	})}
}

// unreadSignal lies in signalsMap under its name, a zero byte, and its number in 20 digits.
type unreadSignal struct {
	Number int64           `json:"number"`
	At     int64           `json:"at"`
	Value  json.RawMessage `json:"value"`
	// Ahead is by how much At was in the future, in microseconds, because the clocks had been set back.
	Ahead int64 `json:"ahead,omitzero"`
}

var unreadSignals = typed.Map[unreadSignal]{Name: signalsMap}

func oldestSignal(tx *ringcore.Tx, name string) (key string, oldest unreadSignal, found bool) {
	for key, oldest := range unreadSignals.Ascend(tx, name+"\x00", name+"\x01") {
		return key, oldest, true
	}
	return "", unreadSignal{}, false
}

func hasSignals(tx *ringcore.Tx) bool {
	for range tx.Map(signalsMap).Ascend(nil, nil) {
		return true
	}
	return false
}

func storeSignal(tx *ringcore.Tx, name string, at int64, value json.RawMessage) error {
	if len(value) > maxValue {
		return typed.Permanent(ringcore.Errorf(ringcore.CodeTooLarge, "the signal %q has %d bytes, over %d: store its value elsewhere", name, len(value), maxValue))
	}
	var number int64
	for _, newest := range unreadSignals.Descend(tx, name+"\x00", name+"\x01") {
		number = newest.Number + 1
		break
	}
	if _, oldest, _ := oldestSignal(tx, name); number-oldest.Number >= maxUnread {
		return ringcore.Errorf(ringcore.CodeRefused, "the key %q has %d unread signals %q: send this one when its run has read some", tx.Key(), maxUnread, name)
	}
	unread := unreadSignal{Number: number, At: at, Value: value}
	if ahead := timeOf(at).Sub(tx.Now()); ahead > signalGrace {
		unread.Ahead = ahead.Microseconds()
	}
	return unreadSignals.Put(tx, fmt.Sprintf("%s\x00%020d", name, number), unread)
}

// sendAgainAfterRetry ends the text of a conflict. Journals store it, and Run.unexpected reads it, so it must not change.
const sendAgainAfterRetry = "the signal was not stored: send it again if the run is retried"

// signal is the turn of a signal.
func (s *service) signal(tx *ringcore.Tx, name string, value json.RawMessage) error {
	if tx.Caller() != "" {
		if run, _ := loadSummary(tx); !run.visibleTo(tx.Caller()) {
			return cmp.Or(tx.Err(), noRun(tx))
		}
	}
	t := s.openCaughtUp(tx)
	switch {
	case t == nil:
		if !hasSignals(tx) {
			setTimer(tx, resumeCommand(s.name), signalPatience)
		}
		return storeSignal(tx, name, tx.Now().UnixMicro(), value)
	case t.header.Exhausted:
		return t.conflict("has ended since a step ran out of tries, and " + sendAgainAfterRetry)
	case t.header.CanceledByParent && (t.header.State == Canceled || t.header.State == Failed): // the parent may have run out of tries
		return t.conflict("has ended since its parent cancelled it, and " + sendAgainAfterRetry)
	case t.header.State.ended():
		return typed.Permanent(ringcore.Errorf(ringcore.CodeConflict, "the run %q has ended, and reads no more signals", tx.Key()))
	}
	if err := storeSignal(tx, name, t.header.nextTime(tx), value); err != nil {
		return err
	}
	tx.UseReserve()
	t.willHave(storedSignals)
	t.bytesWritten += len(value)
	return t.advance()
}

// receive gives s the oldest unread signal, if s waits for one.
func (w *Run) receive(s *step) {
	if s.kind != signalStep || s.done() {
		return
	}
	key, unread, found := oldestSignal(w.tx, s.name)
	if found {
		w.beforeWrite()
		w.tx.Map(signalsMap).Delete([]byte(key))
		w.spend(unread.Value, s)
		w.bytesWritten += s.cost(w.tx.Key())
		if early := timeOf(w.header.Started).Sub(timeOf(unread.At)); early >= signalPatience {
			w.notice(straySignal, s.name+" old", "has read a signal %q that was sent %v before its start, perhaps to an earlier run: use each key once", s.name, early.Round(time.Hour))
		}
		s.settle(w.turn, unread.At, unread.Value, nil)
	}
}

// signalPatience is how long a signal may wait for its run to start before status warns.
const signalPatience = 24 * time.Hour

func (t *turn) unreadCounts() map[string]int {
	if !t.mayHave(storedSignals) {
		return nil
	}
	return unreadCounts(t.tx)
}

// unreadCounts returns how many unread signals the key has of each name.
func unreadCounts(tx *ringcore.Tx) (counts map[string]int) {
	for key := range tx.Map(signalsMap).Ascend(nil, nil) {
		if counts == nil {
			counts = make(map[string]int)
		}
		name, _, _ := strings.Cut(string(key), "\x00")
		counts[name]++
	}
	return counts
}

// remindOfSignals warns, once a day, of the signals of a key without a run.
func (s *service) remindOfSignals(tx *ringcore.Tx) {
	for name := range unreadCounts(tx) {
		text := fmt.Sprintf("a signal %q is waiting, and no run has started under its key for a day: start one, or remove the signal with ringcore workflow kill", name)
		tx.Warn(ringcore.Warning{Kind: straySignal, Subject: name, Text: text})
		setTimer(tx, resumeCommand(s.name), signalPatience)
	}
}
