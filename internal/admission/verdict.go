package admission

import "github.com/ringcore/ringcore/dataplane/wire"

// Verdict says what to do with a request. The zero value lets it run.
type Verdict struct {
	Action  Action
	Code    wire.Code // of a refusal
	Message string    // of a refusal
}

// Action is what the caller of Decide does next. After any wait, it asks again.
type Action uint8

// The actions.
const (
	Run         Action = iota
	Refuse             // answer with the code; nothing has been done
	FetchRing          // fetch the ring that the request was planned with
	Wait               // until the gate or the ring changes
	WaitForHold        // until the hold on new transactions and deliveries ends
	WaitForLog         // until the slot has applied the rest of its log
)

// Runs reports whether the request may run now.
func (v Verdict) Runs() bool { return v.Action == Run }

// Err is the verdict for a caller that does not wait: nil if the request may run, and a *wire.Error otherwise.
func (v Verdict) Err() error {
	switch v.Action {
	case Run:
		return nil
	case Refuse:
		return &wire.Error{Code: v.Code, Message: v.Message}
	case FetchRing:
		return &wire.Error{Code: wire.Behind}
	}
	return wire.Errorf(wire.Unavailable, "the slot does not serve this now")
}

func refuse(code wire.Code, message string) Verdict {
	return Verdict{Action: Refuse, Code: code, Message: message}
}
