package tasks

import (
	"encoding/json"
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// opRelay begins the body of a command with wire.CallDeliver that is a Relay. The rest is JSON, as is the Receipt.
const opRelay = 'T'

// Relays reports whether all members take a Relay, and respect claims.
func Relays(capability func(string) int) bool {
	return capability != nil && capability(taskcall.Capability) >= taskcall.RelayVersion
}

// Relay is what tries send to their partition's leader once their own node has lost the lead. Without an Outcome or a
// Command, it claims their tasks. Any node sends one for the try of a worker, which claims nothing, and is only checked.
type Relay struct {
	Partitions int   `json:"partitions"` // of the ring in which the tasks were located
	Tries      []Try `json:"tries"`      // one, with an Outcome or a Command

	Outcome *RelayedOutcome `json:"outcome,omitempty"`
	Command []byte          `json:"command"`

	// Numbered replaces Command from taskcall.NumberedVersion on. An older leader overlooks it, and so cannot run it twice.
	Numbered *Numbered `json:"numbered,omitempty"`
	// Late is the success of a worker's try that was given up. An older leader overlooks it, and only checks the claim.
	Late *LateSuccess `json:"late,omitempty"`
}

// LateSuccess travels twice, because the service's code needs the task to make a command of the worker's result, and must not
// run inside the relay's command. The first relay fetches the task, and the second brings that command.
type LateSuccess struct {
	Fetch bool   `json:"fetch,omitempty"`
	Then  []byte `json:"then"`
}

// Numbered is a command that runs once, however often it is sent. A try has one under way at a time.
type Numbered struct {
	Number  uint64 `json:"number"` // rises from 1 within a try
	Command []byte `json:"command"`
}

// Try names a try in a Relay.
type Try struct {
	Key   []byte `json:"key"` // of the task's record
	Token uint64 `json:"token"`
}

// RelayedOutcome is an Outcome as it travels.
type RelayedOutcome struct {
	Succeeded   bool            `json:"succeeded,omitempty"`
	Late        bool            `json:"late,omitempty"`
	Interrupted bool            `json:"interrupted,omitempty"`
	Error       *string         `json:"error,omitempty"`
	Permanent   bool            `json:"permanent,omitempty"`
	Again       *taskcall.Again `json:"again,omitempty"`
	Then        []byte          `json:"then"`
}

// Receipt is the reply to a Relay.
type Receipt struct {
	Fenced   []uint64 `json:"fenced,omitempty"`   // the tokens of the tries that no longer count
	Replaced []uint64 `json:"replaced,omitempty"` // those of them whose task a later try has claimed

	Lost bool   `json:"lost,omitempty"` // the try of a worker was given up, and its success would still count
	Task []byte `json:"task,omitempty"` // its body, for LateSuccess.Fetch

	Ran   bool      `json:"ran,omitempty"` // the Command
	Code  wire.Code `json:"code,omitempty"`
	Reply []byte    `json:"reply,omitempty"` // or the text of the command's error

	Failed error `json:"-"` // that error as the handler has returned it, if the receipt has not travelled
}

// Relayed returns o for a Relay.
func (o *Outcome) Relayed() *RelayedOutcome {
	r := &RelayedOutcome{Succeeded: o.Succeeded, Late: o.Late, Interrupted: o.Interrupted, Again: o.Again, Then: o.Then}
	if o.Err != nil {
		r.Error = new(calls.Shorten(o.Err.Error()))
		r.Permanent = errors.Is(o.Err, bridge.ErrPermanent)
	}
	return r
}

// Encode returns the body of r's command.
func (r *Relay) Encode() ([]byte, error) {
	text, err := json.Marshal(r)
	return append([]byte{opRelay}, text...), err
}

// IsRelay reports whether the body of a command with wire.CallDeliver is a Relay.
func IsRelay(body []byte) bool { return len(body) > 0 && body[0] == opRelay }

// ServeRelay runs the command of a Relay, and returns its Receipt.
func ServeRelay(store calls.Store, leader calls.Leader, svc *service.Service, body []byte) (reply []byte, err error) {
	var r Relay
	if err := json.Unmarshal(body[1:], &r); err != nil || len(r.Tries) == 0 {
		return nil, wire.ErrBody
	}
	var receipt Receipt
	switch {
	case r.Partitions != store.Partitions:
		err = wire.Errorf(wire.Conflict, "the ring has been resized")
	case r.Outcome != nil:
		err = r.Outcome.store(store, r.Tries[0])
	case r.Command != nil:
		receipt, err = RunClaimed(store, leader, svc, r.Tries[0], Numbered{Command: r.Command})
	case r.Numbered != nil:
		receipt, err = RunClaimed(store, leader, svc, r.Tries[0], *r.Numbered)
	case r.Late != nil:
		receipt, err = r.Late.serve(store, r.Tries[0])
	case r.Tries[0].onWorker():
		receipt, err = checkClaim(store, r.Tries[0])
	default:
		receipt, err = claimAll(store, r.Tries)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(receipt)
}

// store takes the outcome. Its result waits in the queue, so it obeys a pause.
func (r *RelayedOutcome) store(store calls.Store, try Try) error {
	task, err := calls.ParseKey(try.Key)
	if err != nil {
		return wire.ErrBody
	}
	o := Outcome{Task: task, Token: try.Token, Succeeded: r.Succeeded, Late: r.Late, Interrupted: r.Interrupted, Again: r.Again, Then: r.Then}
	switch {
	case r.Error != nil && r.Permanent:
		o.Err = vnodes.Permanent(errors.New(*r.Error))
	case r.Error != nil:
		o.Err = errors.New(*r.Error)
	case r.Again != nil:
		return wire.ErrBody
	}
	step := Step{Outcomes: []Outcome{o}}
	return step.StoreOutcomes(store)
}

func claimAll(store calls.Store, tries []Try) (receipt Receipt, err error) {
	for _, try := range tries {
		if !store.Admits(try.Key, try.Token) {
			receipt.Fenced = append(receipt.Fenced, try.Token)
			if store.Has(string(try.Key)) {
				receipt.Replaced = append(receipt.Replaced, try.Token)
			}
		} else if _, err := store.Claim(try.Key, try.Token); err != nil {
			return Receipt{}, err
		}
	}
	return receipt, store.Tx.Err()
}

// RunClaimed runs a command only for a try that has claimed its task before. A request may arrive after its try has
// ended, and a later try replaces a claim, but need not make one.
func RunClaimed(store calls.Store, leader calls.Leader, svc *service.Service, try Try, cmd Numbered) (Receipt, error) {
	value, _ := store.Tx.Get(try.Key)
	if calls.ClaimOf(value).Token != try.Token && try.onWorker() {
		return Receipt{Fenced: []uint64{try.Token}}, store.Tx.Err()
	}
	if calls.ClaimOf(value).Token != try.Token {
		return claimAll(store, []Try{try})
	}
	task, err := calls.Parse(try.Key, value)
	if err != nil || leader.Full() || leader.Yields(0) {
		return Receipt{}, err
	}
	switch last := task.Last; {
	case cmd.Number == 0:
		return runCommand(leader, svc, &task, cmd.Command)
	case cmd.Number < last.Number: // the try has gone on, and waits for no receipt
		return Receipt{}, nil
	case cmd.Number == last.Number:
		return Receipt{Ran: true, Code: last.Code, Reply: []byte(last.Reply)}, nil
	}
	receipt, err := runCommand(leader, svc, &task, cmd.Command)
	if err != nil {
		return Receipt{}, err
	}
	return receipt, store.KeepLastCommand(try.Key, calls.LastCommand{Number: cmd.Number, Code: receipt.Code, Reply: string(receipt.Reply)})
}

// runCommand judges a worker's command by the task in the record, since a worker can claim anything else about itself.
func runCommand(leader calls.Leader, svc *service.Service, task *calls.Call, cmd []byte) (Receipt, error) {
	var failed, fatal error
	if task.Claim.OnWorker() {
		failed = svc.CheckWorkerCommand(task.Body, cmd)
	}
	if failed == nil {
		failed, fatal = leader.Run(CommandOf(task, cmd))
	}
	if e, ok := errors.AsType[*wire.Error](service.UserError(failed)); ok {
		return Receipt{Ran: true, Code: e.Code, Reply: []byte(e.Message), Failed: failed}, fatal
	}
	return Receipt{Ran: true, Reply: leader.Reply()}, fatal
}

// CommandOf returns the call of a command that a try of task runs.
func CommandOf(task *calls.Call, cmd []byte) *calls.Call {
	return &calls.Call{ID: task.ID, Owner: task.Owner, Kind: calls.Result, Tries: task.Tries, Body: cmd, Trace: task.Trace, Chain: task.Chain, OfTry: true}
}
