package typed

import (
	"cmp"
	"fmt"
	"reflect"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
)

// Method is a declaration, such as a [Command] or a [Query], together with its handler. To get a Method, call By on the
// declaration.
type Method struct {
	kind, name string
	service    string   // that of its declaration
	listedIn   string   // set by Service
	plainAmong int      // the number of methods of a Service without an Around, so that no try need look for one; else 0
	state      *storing // of the key, if it is known
	index      *indexer // of the query that reads an Index
	takes      parameter
	blind      bool
	internal   bool
	public     bool
	builtin    bool // it is Ringcore's own, and no exported declaration names it
	keepReply  time.Duration
	run        func(tx *ringcore.Tx, args []byte) ([]byte, error)
	cover      func(tx *ringcore.Tx, args []byte, emit func(ringcore.Item) error) error
	accumulate func(args []byte) (accumulator, error)

	task   taskFunc
	halves taskHalves
	result *storing
	policy taskcall.Policy
	group  func(key string, args []byte) (string, error) // nil if the task has no LimitPer
	failed func(Failure) (otherwise []byte, err error)   // nil if the task has no Else
	takers []commandName                                 // its Then and its Else
	allows []commandName                                 // what a worker's try may call; nil without Allow

	carries func(args []byte) string // see Carrying
	narrows string                   // see Narrowing

	spacing *spacing           // of a task
	around  aroundFunc         // set by Around
	alarm   *alarm.Declaration // of a command that the nodes call
	runs    roster.Declarer    // of the query that lists the runs of workflows
	invalid error              // stops the start

	formerly []string                 // its other names
	oldest   string                   // of its names; empty without Formerly
	entries  *storing                 // set by Map.Declare
	checkKey func(*ringcore.Tx) error // set by Map.Check

	// How the answers of replicas are combined; nil if they must agree.
	resolve    func(replies [][]byte) ([]byte, error)
	mergeItems func(args []byte, older, newer ringcore.Item) (ringcore.Item, error)

	endpoint func() vnodes.Endpoint // nil for a task
}

// The kinds of methods, as in error messages.
const (
	command   = "command"
	query     = "query"
	cover     = "coverage query"
	aggregate = "aggregate"
	task      = "task"

	capability = "capability"
	recordType = "declaration of the records"
	mapType    = "declaration of the map"
	mapCheck   = "check of the map"
)

// Methods is a list of methods that acts as the vnode (the object that serves one partition) of an exact (strongly
// consistent) service. Embed it in your own type to add fields or hooks. A node does not start if two methods of one
// kind have the same name.
type Methods []Method

// Command runs the handler of the command that cmd names.
func (m Methods) Command(tx *ringcore.Tx, cmd []byte) ([]byte, error) {
	f, err := m.lookUp(command, cmd)
	if err != nil {
		return nil, err
	}
	if f.internal && !tx.Deferred() && !txstate.Of(tx).ByLeader {
		return nil, ringcore.Errorf(wire.Refused, "the command %q is internal: only timers, messages and tasks run it, and the service's WhileLeading", f.name)
	}
	if err := f.admitCall(tx); err != nil {
		return nil, err
	}
	defer f.release()
	var reply []byte
	if f.header.Has(header.Once) {
		reply, err = f.runOnce(tx)
	} else {
		reply, err = f.call(tx)
	}
	if err == nil && tx.Memo().Purges > 0 {
		err = m.leaveFormerIndexes(tx)
	}
	if err == nil && tx.Memo().Asked {
		return f.replyAsJSON(tx, reply)
	}
	return reply, err
}

// Query runs the handler of the query that q names.
func (m Methods) Query(tx *ringcore.Tx, q []byte) ([]byte, error) {
	f, err := m.lookUp(query, q)
	if err != nil {
		return nil, err
	}
	if err := f.admitCall(tx); err != nil {
		return nil, err
	}
	defer f.release()
	return f.call(tx)
}

// Cover runs the coverage query or aggregate that req names.
func (m Methods) Cover(tx *ringcore.Tx, req []byte, emit func(ringcore.Item) error) error {
	r, err := m.lookUp(cover, req)
	if err != nil && r.header.Has(header.ByRange) {
		return emit(failedRange(err))
	}
	if err != nil {
		return err
	}
	if err := r.admit(tx); err != nil {
		return err
	}
	defer r.release()
	switch {
	case r.header.Has(header.ByRange):
		return r.aggregateRanges(tx, emit)
	case r.header.Has(header.ByRecord):
		return r.aggregateRecords(tx, emit)
	}
	args, err := r.encoded()
	if err != nil {
		return err
	}
	if r.header.Has(header.Paged) {
		return r.coverWindow(tx, r.header.Window, args, emit)
	}
	return r.cover(tx, args, emit)
}

// CheckMethods fails if two methods of one kind have the same name, or if a declaration is invalid, such as a task
// whose Then command is not in the service. A node calls CheckMethods when it starts.
func (m Methods) CheckMethods() error {
	seen := make(map[[2]string]bool)
	for i := range m {
		f := &m[i]
		if err := cmp.Or(f.invalid, f.checkListing(), f.policy.Check(), m.checkTakers(f), m.checkAllowed(f), m.checkBucket(f)); err != nil {
			return err
		}
		id := [2]string{m[i].kind, m[i].name}
		if seen[id] && m[i].kind != "" {
			return fmt.Errorf("the %s %q is implemented twice, and only the first would ever run: remove one, or give it another Name", m[i].kind, m[i].name)
		}
		seen[id] = true
	}
	return m.checkFormerNames(seen)
}

// find is lookUp, and also returns the arguments as the method's codec reads them.
func (m Methods) find(kind string, body []byte) (request, []byte, error) {
	r, err := m.lookUp(kind, body)
	if err != nil {
		return r, nil, err
	}
	args, err := r.encoded()
	return r, args, err
}

// BlindMethods is like [Methods], for a service with blind commands, which do not read the value that they replace.
// Such a service is leaderless: any replica accepts writes, and the last write wins.
type BlindMethods struct{ Methods }

// Blind reports whether cmd names a blind command.
func (m BlindMethods) Blind(cmd []byte) bool {
	f, err := m.lookUp(command, cmd)
	return err == nil && f.blind && !f.header.Has(header.Once)
}

// by makes a function of bytes of fn.
func by[A, R any](c Codec, fn func(*ringcore.Tx, A) (R, error)) func(*ringcore.Tx, []byte) ([]byte, error) {
	replies := storingOf[R](or(c))
	return func(tx *ringcore.Tx, body []byte) ([]byte, error) {
		args, err := arguments[A](c, body)
		if err != nil {
			return nil, err
		}
		reply, err := fn(tx, args)
		if err != nil {
			return nil, err
		}
		return encodeReply(tx, replies, reply)
	}
}

// encodeReply encodes what a handler has returned.
func encodeReply(tx *ringcore.Tx, replies storing, reply any) ([]byte, error) {
	warnOfCopies(tx)
	if tx != nil && tx.Memo().Asked { // the answer is stored
		return encodeAsked(tx, replies, reply)
	}
	return replies.reply(tx, reply)
}

// arguments decodes the arguments of a method.
func arguments[A any](c Codec, body []byte) (args A, _ error) {
	if err := or(c).Unmarshal(body, &args); err != nil {
		return args, badArguments(reflect.TypeOf(args), err)
	}
	return args, nil
}

// reply reads what a method has answered; unread is the code of the error if it is no R.
func reply[R any](c Codec, name string, b []byte, err error, unread ringcore.Code) (r R, _ error) {
	if err != nil {
		return r, err
	}
	if err := or(c).Unmarshal(b, &r); err != nil {
		return r, ringcore.Errorf(unread, "%s ran, and its reply is no %T: %v", name, r, err)
	}
	return r, nil
}
