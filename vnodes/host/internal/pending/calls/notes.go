package calls

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/internal/services/calltrace"
)

// Notes is a set of the optional fields of a Call that share their place with another field.
//
// A call's record ends with its body, so no field could be added to it without breaking a rollback. Later fields
// therefore stand before the text of the last error, and in a delivery before the sender. Each begins with a byte that
// UTF-8 never has, and is longer than a sender. A release that does not know a note still runs the call, and at worst
// shows the note as part of the error. In this order, each only if it is not zero, with numbers in hexadecimal:
//
//	trace         see package calltrace
//	chain         "\xffchain " | root, 8 digits | rank and ofGroupBit, 2 digits | spaces, up to the size of a trace
//	claim         "\xfe" | token, 16 digits | interrupted, 2 digits
//	first due     "\xfe#due " | time | ";"
//	last command  "\xfe#" | token, number and code, each before a space | reply in base64 | ";"
//	worker        "\xfe#worker " | lost try, a space, WorkerTimeout in milliseconds | a space and the permit, if any | ";"
//	tracestate    "\xfe#state " | tracestate in base64 | ";"
//
// A chain looks like an invalid trace, and a tracestate like an invalid last command, because older releases skip those.
// A first due time also looks like an invalid last command. No call has both, since only tasks have a last command.
// So does a worker's note, unless it follows a last command. It then has a WorkerTimeout, which prevents a rollback, or
// a permit, which release 9 keeps as a part of the error.
// A last command repeats the token, because release 5 keeps it as text even when another try claims the task.
//
// [Call.AppendNotes] is the only writer of this form, and [Call.CutNotes] its only reader. Each note needs a disguise
// that older releases skip, so give a new fact a plain field behind a capability, unless that would prevent rollbacks.
type Notes uint8

// The notes.
const (
	TraceNote Notes = 1 << iota
	ChainNote
	claimNote
	firstDueNote
	lastCommandNote
	TraceStateNote
	workerNote

	// DeliveryNotes are those that a delivery may have. A sender's bytes could be mistaken for a last command.
	DeliveryNotes = TraceNote | ChainNote | TraceStateNote
	recordNotes   = DeliveryNotes | claimNote | firstDueNote | lastCommandNote | workerNote
)

const (
	chainMarker       = "\xffchain "
	chainDigits       = 8 + 2
	ofGroupBit        = 0x80 // in the rank; release 7 takes such a group for a chain
	claimMarker       = 0xfe
	claimSize         = 1 + 16 + 2
	firstDueMarker    = "\xfe#due "
	lastCommandMarker = "\xfe#"
	workerMarker      = "\xfe#worker "
	traceStateMarker  = "\xfe#state "
)

func (set Notes) has(note Notes) bool { return set&note != 0 }

// AppendNotes appends those of c's notes that are in the set.
func (c *Call) AppendNotes(b []byte, set Notes) []byte {
	if set.has(TraceNote) {
		b = append(b, c.Trace.Encode()...)
	}
	if set.has(ChainNote) {
		b = appendChain(b, c.Chain)
	}
	if set.has(claimNote) {
		b = appendClaim(b, c.Claim)
	}
	if set.has(firstDueNote) {
		b = appendFirstDue(b, c.FirstDue)
	}
	if set.has(lastCommandNote) {
		b = appendLastCommand(b, c.Last, c.Claim.Token)
	}
	if set.has(workerNote) {
		b = c.appendWorker(b)
	}
	if set.has(TraceStateNote) {
		b = appendTraceState(b, c.Trace)
	}
	return b
}

// CutNotes reads the notes that b begins with into c, and returns what follows. It looks only for those in the set.
func (c *Call) CutNotes(b []byte, set Notes) (rest []byte) {
	if set.has(TraceNote) && !beginsWithChain(b) {
		c.Trace, b = calltrace.Parse(b)
	}
	if set.has(ChainNote) {
		c.Chain, b = cutChain(b)
	}
	if set.has(claimNote) {
		c.Claim, b = cutClaim(b)
	}
	if set.has(firstDueNote) {
		c.FirstDue, b = cutFirstDue(b)
	}
	hasWorker := set.has(workerNote) && beginsWithWorker(b)
	if set.has(lastCommandNote) && !hasWorker && !beginsWithTraceState(b) {
		c.Last, b = cutLastCommand(b, c.Claim.Token)
	}
	if set.has(workerNote) && beginsWithWorker(b) {
		b = c.cutWorker(b)
	}
	if set.has(TraceStateNote) {
		b = cutTraceState(b, c.Trace)
	}
	return b
}

func appendChain(b []byte, ch Chain) []byte {
	if ch == (Chain{}) {
		return b
	}
	end := len(b) + calltrace.Size
	fields := binary.BigEndian.AppendUint32(make([]byte, 0, chainDigits/2), ch.Root)
	rank := ch.Rank
	if ch.OfGroup {
		rank |= ofGroupBit
	}
	b = append(b, chainMarker...)
	b = hex.AppendEncode(b, append(fields, rank))
	for len(b) < end {
		b = append(b, ' ')
	}
	return b
}

func beginsWithChain(b []byte) bool {
	return len(b) >= calltrace.Size && string(b[:len(chainMarker)]) == chainMarker
}

func cutChain(b []byte) (ch Chain, rest []byte) {
	if !beginsWithChain(b) {
		return Chain{}, b
	}
	var fields [chainDigits / 2]byte
	if _, err := hex.Decode(fields[:], b[len(chainMarker):][:chainDigits]); err == nil {
		ch = Chain{Root: binary.BigEndian.Uint32(fields[:]), Rank: fields[4] &^ ofGroupBit, OfGroup: fields[4]&ofGroupBit != 0}
	}
	return ch, b[calltrace.Size:]
}

func appendClaim(b []byte, c Claim) []byte {
	if c == (Claim{}) {
		return b
	}
	return fmt.Appendf(append(b, claimMarker), "%016x%02x", c.Token, c.Interrupted)
}

func cutClaim(b []byte) (_ Claim, rest []byte) {
	if len(b) < claimSize || b[0] != claimMarker {
		return Claim{}, b
	}
	token, badToken := strconv.ParseUint(string(b[1:claimSize-2]), 16, 64)
	count, badCount := strconv.ParseUint(string(b[claimSize-2:claimSize]), 16, 8)
	if badToken != nil || badCount != nil {
		return Claim{}, b
	}
	return Claim{Token: token, Interrupted: uint8(count)}, b[claimSize:]
}

func appendFirstDue(b []byte, due uint64) []byte {
	if due == 0 {
		return b
	}
	b = append(b, firstDueMarker...)
	b = strconv.AppendUint(b, due, 16)
	return append(b, ';')
}

func cutFirstDue(b []byte) (due uint64, rest []byte) {
	text, found := bytes.CutPrefix(b, []byte(firstDueMarker))
	if !found {
		return 0, b
	}
	text, rest, _ = bytes.Cut(text, []byte(";"))
	due, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil {
		return 0, rest
	}
	return due, rest
}

func appendLastCommand(b []byte, l LastCommand, token uint64) []byte {
	if l.Number == 0 || token == 0 {
		return b
	}
	reply := base64.StdEncoding.EncodeToString([]byte(l.Reply))
	return fmt.Appendf(b, "%s%x %x %x %s;", lastCommandMarker, token, l.Number, uint64(l.Code), reply)
}

// cutLastCommand drops a last command that is not of the try with that token.
func cutLastCommand(b []byte, token uint64) (_ LastCommand, rest []byte) {
	text, found := bytes.CutPrefix(b, []byte(lastCommandMarker))
	if !found {
		return LastCommand{}, b
	}
	text, rest, _ = bytes.Cut(text, []byte(";"))
	var l LastCommand // declared late, since Fscanf moves it to the heap
	var owner uint64
	_, badNumbers := fmt.Fscanf(bytes.NewReader(text), "%x %x %x", &owner, &l.Number, &l.Code)
	reply, badReply := base64.StdEncoding.AppendDecode(nil, text[bytes.LastIndexByte(text, ' ')+1:])
	if badNumbers != nil || badReply != nil || owner != token {
		return LastCommand{}, rest
	}
	l.Reply = string(reply)
	return l, rest
}

func (c *Call) appendWorker(b []byte) []byte {
	if c.LostTry == 0 && c.WorkerTimeout == 0 && c.Permit == 0 {
		return b
	}
	b = fmt.Appendf(b, "%s%x %x", workerMarker, c.LostTry, c.WorkerTimeout.Milliseconds())
	if c.Permit != 0 {
		b = fmt.Appendf(b, " %x", c.Permit)
	}
	return append(b, ';')
}

func beginsWithWorker(b []byte) bool {
	return len(b) > len(workerMarker) && string(b[:len(workerMarker)]) == workerMarker
}

func (c *Call) cutWorker(b []byte) (rest []byte) {
	text, rest, _ := bytes.Cut(b[len(workerMarker):], []byte(";"))
	token, text, _ := bytes.Cut(text, []byte(" "))
	millis, permit, _ := bytes.Cut(text, []byte(" "))
	lostTry, badToken := strconv.ParseUint(string(token), 16, 64)
	ms, badTime := strconv.ParseInt(string(millis), 16, 64)
	if badToken != nil || badTime != nil {
		return rest
	}
	c.LostTry = lostTry
	c.WorkerTimeout = time.Duration(ms) * time.Millisecond
	c.Permit, _ = strconv.ParseUint(string(permit), 16, 64) // 0 if there is none
	return rest
}

func appendTraceState(b []byte, trace *calltrace.Link) []byte {
	if trace == nil || trace.Parent.State == "" {
		return b
	}
	b = append(b, traceStateMarker...)
	b = base64.StdEncoding.AppendEncode(b, []byte(trace.Parent.State))
	return append(b, ';')
}

// beginsWithTraceState is false for the bare marker, which has the size of a sender.
func beginsWithTraceState(b []byte) bool {
	return len(b) > len(traceStateMarker) && bytes.HasPrefix(b, []byte(traceStateMarker))
}

// cutTraceState moves the tracestate into trace, or drops it if that is nil.
func cutTraceState(b []byte, trace *calltrace.Link) (rest []byte) {
	if !beginsWithTraceState(b) {
		return b
	}
	text, rest, _ := bytes.Cut(b[len(traceStateMarker):], []byte(";"))
	if state, err := base64.StdEncoding.AppendDecode(nil, text); err == nil && trace != nil {
		trace.Parent.State = string(state)
	}
	return rest
}
