package hidden

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// An operator's command has wire.CallDeliver, and one of these bodies:
//
//	'R' key           retries the parked call under key
//	'X' key           drops the call under key; older versions do that only if it is parked
//	'P' owner | key   parks the pending call under key. The owner is the command's own
//	'N'               does nothing: see Probe
const (
	opRetry   = 'R'
	opDrop    = 'X'
	opPark    = 'P'
	opNothing = 'N'
)

// ErrUnderWay refuses to park or drop a message that may have run. That ends when its target has answered.
var ErrUnderWay = wire.Errorf(wire.Conflict, "the message is on its way, and may have run at its target")

// Unpark returns the command that tries a parked call again, or drops it.
func Unpark(c *Call, drop bool) wire.Call {
	if drop {
		return commandFor(c.Owner, append([]byte{opDrop}, c.RecordKey()...))
	}
	return commandFor(c.Owner, append([]byte{opRetry}, c.RecordKey()...))
}

// Withdraw returns the command that parks or drops a pending call of partition p.
func Withdraw(c *Call, drop bool, r *ring.Ring, p ring.Partition) wire.Call {
	o := c.Owner
	if _, out := c.Lane.Target(); out { // its owner is its target
		o = ownerIn(r, p)
	}
	if drop {
		return commandFor(o, append([]byte{opDrop}, c.RecordKey()...))
	}
	return commandFor(o, append(o.append([]byte{opPark}), c.RecordKey()...))
}

// Probe returns a command for the leader of partition p that does nothing.
func Probe(r *ring.Ring, p ring.Partition) wire.Call {
	return commandFor(ownerIn(r, p), []byte{opNothing})
}

func commandFor(o Owner, body []byte) wire.Call {
	return wire.Call{Bucket: o.Bucket, Key: o.Key, Flags: wire.CallDeliver, Body: body}
}

// ownerIn finds a key of partition p, in about as many tries as there are partitions.
func ownerIn(r *ring.Ring, p ring.Partition) Owner {
	for n := int64(0); ; n++ {
		key := strconv.AppendInt(nil, n, 36)
		if r.Locate("", key) == p {
			return Owner{Key: key}
		}
	}
}

// operate runs an operator's command.
func (q Calls) operate(body []byte) error {
	if len(body) == 0 {
		return errUnknownCommand
	}
	switch op, rest := body[0], body[1:]; {
	case op == opRetry && parked.has(rest):
		return q.unpark(rest)
	case op == opDrop:
		_, err := q.withdraw(rest)
		return err
	case op == opPark:
		o, key, ok := cutOwner(rest)
		if !ok || parked.has(key) {
			return wire.ErrBody
		}
		return q.park(o, key)
	case op == opNothing:
		return nil
	}
	return errUnknownCommand
}

var errUnknownCommand = wire.Errorf(wire.NotSupported, "this node does not know the command for deferred calls")

// withdraw deletes the call under key, unless it is a message that may have run. A task may be running: its outcome
// finds no record then, and is ignored.
func (q Calls) withdraw(key []byte) (Call, error) {
	if laneSize(key) == 0 {
		return Call{}, wire.ErrBody
	}
	if err := q.checkUnsent(key); err != nil {
		return Call{}, err
	}
	c, there, err := q.take(key)
	switch {
	case err != nil || there:
		return c, err
	case parked.has(key):
		return c, wire.Errorf(wire.NotFound, "the call is no longer parked")
	}
	return c, wire.Errorf(wire.NotFound, "the call has run or failed since it was listed")
}

// checkUnsent fails if key is that of a message in an outbox that may have run, or is in a batch that still may.
func (q Calls) checkUnsent(key []byte) error {
	l, id, waiting := Waiting(key)
	if !waiting || l == Queue || l == Tasks || !q.Has(string(key)) {
		return nil
	}
	if q.Tx.Capability(Capability) < 2 {
		return wire.Errorf(wire.NotSupported, "some members do not note which messages they have sent: upgrade them")
	}
	if e := q.sending().of(l); e != nil && id <= e.last { // a message's number is no lower than its ID
		return ErrUnderWay
	}
	return nil
}

// byOperator begins the error of a call that an operator has parked.
const byOperator = "parked by an operator"

// park parks the pending call under key. here is an owner in this partition.
func (q Calls) park(here Owner, key []byte) error {
	c, err := q.withdraw(key)
	if err != nil {
		return err
	}
	if target, out := c.Lane.Target(); out {
		c.Body = unsentBody(target, c.Owner, c.Body)
		c.Owner = here
		c.From = nil
	}
	if c.Error == "" {
		c.Error = byOperator
	} else {
		c.Error = byOperator + "; before that: " + c.Error
	}
	c.Lane = parked
	if !c.keepsItsTime() {
		c.Time = Time(q.Tx.Now())
	}
	return q.put(&c)
}

// keepsItsTime reports whether the parked call c is a timer that has never run. Its retry must not be early.
func (c *Call) keepsItsTime() bool { return c.Kind == Timer && c.Error == byOperator }

func (q Calls) unpark(key []byte) error {
	c, err := q.withdraw(key)
	if err != nil {
		return err
	}
	if target, to, cmd, ok := c.Unsent(); ok {
		from := Sender(c.Owner, q.Tx.Partition(), q.Ring)
		if q.Tx.Capability(DeliveryCapability) > 0 {
			from = Sign(from, 0, c.Owner)
		}
		return q.Send(from, target, q.Ring.Locate(to.Bucket, to.Key), to, cmd)
	}
	if c.Kind == Timer && q.replaced(&c) { // under an older version, which leaves the parked one
		return wire.Errorf(wire.Conflict, "the timer %q has been set again since it was parked: drop the parked one", c.Name)
	}
	if now := Time(q.Tx.Now()); c.Time < now || !c.keepsItsTime() {
		c.Time = now
	}
	if strings.HasPrefix(c.Error, byOperator) {
		c.Error = ""
	}
	c.Lane = c.home()
	c.Tries = 0
	return q.put(&c)
}

// A message that is parked in its outbox has a key of the sending partition as its owner, so it is placed and found like
// any parked call. Its body says what it is for:
//
//	unsentPrefix | service u32 | owner | rest: command
//
// An older version that retries it takes it for a chore whose name does not parse, and parks it again.
const unsentPrefix = Prefix + "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"

func unsentBody(service uint32, to Owner, cmd []byte) []byte {
	return append(to.append(binary.BigEndian.AppendUint32([]byte(unsentPrefix), service)), cmd...)
}

// Unsent returns the target and the command of a message that was parked in its outbox; false for any other call.
func (c *Call) Unsent() (service uint32, to Owner, cmd []byte, ok bool) {
	rest, found := bytes.CutPrefix(c.Body, []byte(unsentPrefix))
	if !found || c.Kind != Message || len(rest) < 4 {
		return 0, Owner{}, nil, false
	}
	to, cmd, ok = cutOwner(rest[4:])
	return binary.BigEndian.Uint32(rest), to, cmd, ok
}

// Has reports whether there is a call under key.
func (q Calls) Has(key string) bool {
	_, there := q.Tx.Get([]byte(key))
	return there
}

// StoreOutcomes takes the Outcomes of a paused service, before Do. A result waits in the queue, where it outlasts a
// change of leader.
func (s *Step) StoreOutcomes(q Calls, r Runner) error {
	for size := 0; len(s.Outcomes) > 0 && size < MaxBody; s.Outcomes = s.Outcomes[1:] {
		o := &s.Outcomes[0]
		size += len(o.Then) + len(o.Task.Body)
		if err := q.storeOutcome(r, o); err != nil {
			return err
		}
	}
	return nil
}

func (q Calls) storeOutcome(r Runner, o *Outcome) error {
	if o.Err != nil || o.Then == nil { // no command follows
		return q.finishTask(r, o)
	}
	c, there, err := q.take(o.Task.RecordKey())
	if !there {
		return err
	}
	return q.put(&Call{Lane: Queue, Time: Time(q.Tx.Now()), ID: c.ID, Owner: c.Owner, Kind: Result, Name: c.Name, Body: o.Then})
}
