package typed

import (
	"errors"
	"reflect"
	"sync"

	"github.com/ringcore/ringcore"
)

// A service learns the type of its state from its handlers, so that nobody declares it twice. By gets a plain func,
// which has no fields to look at. So it calls the func with askingForState, and those of Update and Read answer with
// the type. No other func may be called that way, so they are first recognized by their code.
var (
	askingForState = new(ringcore.Tx)
	stateHandlers  sync.Map // a set of code pointers, no larger than the program
)

// stateAnswer is the answer to askingForState.
type stateAnswer struct{ values storing }

func (stateAnswer) Error() string { return "the type of a state" }

func stateIs[S any]() error { return stateAnswer{storingOf[S](nil)} }

// withState notes that handler, a func literal of this package, answers askingForState.
func withState[A, R any](handler func(*ringcore.Tx, A) (R, error)) func(*ringcore.Tx, A) (R, error) {
	stateHandlers.LoadOrStore(reflect.ValueOf(handler).Pointer(), true)
	return handler
}

// stateOf returns how handler stores the key's state; nil unless Update or Read has made it.
func stateOf[A, R any](handler func(*ringcore.Tx, A) (R, error)) *storing {
	if _, ours := stateHandlers.Load(reflect.ValueOf(handler).Pointer()); !ours {
		return nil
	}
	var args A
	_, err := handler(askingForState, args)
	answer, _ := errors.AsType[stateAnswer](err)
	return &answer.values
}
