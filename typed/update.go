package typed

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// notStored is the kind of the warning about a write that a command has made, and that was left out of its commit.
const notStored = "not_stored"

// standing says what the handler has done to the key's record while an Update has its state open.
type standing uint8

const (
	current  standing = iota // nothing, or it has put the state itself
	replaced                 // it has put another value
	erased                   // it has deleted or purged the key, and may have put another value since
)

// opened is the state of a key while an Update runs.
type opened[S any] struct {
	state    S
	values   storing
	base     []byte // the state as it was loaded, or as it was when the key was erased
	standing standing
	reread   bool // the handler has read the record beside the state, and has not written it since
	forked   bool // its last write may stem from such a read, and it has not read the result

	discarded []discarded[S] // the first few
}

// discarded is a state that was replaced after an inner Update had failed. The outer handler may still point into it.
type discarded[S any] struct {
	state   S
	encoded []byte
}

// update loads the key's state, calls change, and stores the result.
func update[S any](tx *ringcore.Tx, change func(*S) error) error {
	memo := memoOf(tx)
	if memo.open != nil {
		return updateInside(tx, memo.open, change)
	}
	o := &opened[S]{values: storingOf[S](nil)}
	if err := o.load(tx); err != nil {
		return err
	}
	memo.open = o
	defer func() { memo.open = nil }()
	if err := change(&o.state); err != nil {
		return err
	}
	memo.open = nil // the write that follows is this Update's own
	if o.standing != current {
		return o.reconcile(tx)
	}
	return o.store(tx)
}

func (o *opened[S]) load(tx *ringcore.Tx) error {
	var state S
	stored, exists := tx.Get(tx.Key())
	err := tx.Err()
	if exists {
		state, err = Records[S]{}.decode(tx, tx.Key(), stored)
	} else if err == nil {
		stored, err = o.values.marshal(state)
	}
	if err != nil {
		return err
	}
	o.state = state
	o.base = stored
	o.standing = current
	o.reread = false
	o.forked = false
	return nil
}

func (o *opened[S]) store(tx *ringcore.Tx) error {
	if err := o.checkDiscarded(); err != nil {
		return err
	}
	o.warnIfForked(tx)
	next, err := o.values.encodeEscaped(tx, location{key: string(tx.Key())}, o.state)
	if errors.Is(err, errWouldLose) && o.equals(o.base) { // the handler has changed nothing
		return tx.Err()
	}
	if err != nil && o.isZero() && IsNew(tx) { // nothing is to be written
		return tx.Err()
	}
	if err != nil {
		return err
	}
	short := o.values.shorten(tx, next)
	if !bytes.Equal(short, o.base) && !o.values.unchanged(next, o.base) {
		tx.Put(tx.Key(), short)
	}
	return tx.Err()
}

// reconcile chooses between the state and the record, which the handler has written itself. No change vanishes silently.
func (o *opened[S]) reconcile(tx *ringcore.Tx) error {
	record, exists := tx.Get(tx.Key())
	switch {
	case o.equals(o.base):
	case exists && o.equals(record):
		o.warnIfForked(tx)
	case o.standing == replaced && o.reread: // it cannot be seen whether the handler has assigned what it read
		location{}.warn(tx, notStored, o.values.shape.Type().String(), fmt.Sprintf("the handler has put its record and read it again, and the "+
			"changed %T of its Update replaces that. Unless it was loaded into the state, the put is lost: change only the state", o.state))
		o.base = record
		return o.store(tx)
	case o.standing == replaced:
		return Permanent(ringcore.Errorf(wire.ServiceError, "the handler has changed the %T of its Update, and has also put another value "+
			"under its key, so one of the two would be lost: change only the state, or call another Update", o.state))
	case !o.isZero():
		location{}.warn(tx, notStored, o.values.shape.Type().String(), fmt.Sprintf("the handler has changed the %T of its Update after deleting "+
			"or purging the key, and that is not stored: to begin a new state, call another Update", o.state))
	}
	return tx.Err()
}

// warnIfForked is called if the state and the record have got the same value. That may be one change, or two equal ones.
func (o *opened[S]) warnIfForked(tx *ringcore.Tx) {
	if o.forked {
		location{}.warn(tx, notStored, o.values.shape.Type().String(), fmt.Sprintf("the handler has changed the %T of its Update, and has "+
			"also read and put its record, with the same result. If those were two changes, one is lost: change only the state", o.state))
	}
}

func (o *opened[S]) isZero() bool { return reflect.ValueOf(&o.state).Elem().IsZero() }

// equals reports whether the state is what encoded reads as. Another release may have written that, with other fields.
func (o *opened[S]) equals(encoded []byte) bool { return o.same(o.state, encoded) }

func (o *opened[S]) same(state S, encoded []byte) bool {
	own, err := o.values.marshal(state)
	if err != nil {
		return false
	}
	if bytes.Equal(own, encoded) {
		return true
	}
	other, err := Records[S]{}.Parse(encoded)
	if err != nil {
		return false
	}
	again, _ := o.values.marshal(other)
	return bytes.Equal(own, again) || reflect.DeepEqual(state, other) // a codec may write maps in any order
}

func (o *opened[S]) recordRead() {
	o.reread = true
	o.forked = o.forked && o.standing == current
}

func (o *opened[S]) recordWritten(value []byte, deleted bool) {
	o.forked = o.reread && !deleted
	o.reread = false
	switch {
	case deleted:
		o.standing = erased
		o.base, _ = o.values.marshal(o.state) // one that does not encode counts as changed
	case o.equals(value):
		o.forked = o.forked && !o.equals(o.base)
		o.standing = current
		o.base = value
	case o.standing == current:
		o.standing = replaced
	}
}

func (o *opened[S]) pointer() (state any, isCurrent bool) { return &o.state, o.standing == current }

// updateInside is update inside another, which has loaded the state and will store it.
func updateInside[S any](tx *ringcore.Tx, outer anyOpened, change func(*S) error) error {
	o, ok := outer.(*opened[S])
	if !ok {
		state, _ := outer.pointer()
		return Permanent(ringcore.Errorf(wire.ServiceError, "an Update of a %T calls one of a %T, and a key has one state: give both the same type", state, (*S)(nil)))
	}
	if o.standing != current {
		if err := o.reconcile(tx); err != nil {
			return err
		}
		if err := o.load(tx); err != nil {
			return err
		}
	}
	return o.try(tx, change)
}

// try calls change, and restores the state if that fails: the outer handler may go on.
func (o *opened[S]) try(tx *ringcore.Tx, change func(*S) error) error {
	state := o.state
	before, err := o.values.marshal(state)
	if err != nil {
		return err
	}
	lost := o.values.verify(nil, location{}, state, before)
	failure := change(&o.state)
	if failure == nil {
		return nil
	}
	if after, err := o.values.marshal(o.state); err == nil && bytes.Equal(before, after) {
		return failure // the outer handler's pointers into the state stay valid
	}
	restored, err := Records[S]{}.Parse(before)
	if err := cmp.Or(lost, err); err != nil {
		tx.Fail(err) // neither the old state nor the new one may be stored
		return err
	}
	o.discard(state)
	o.state = restored
	return failure
}

func (o *opened[S]) discard(state S) {
	if encoded, err := o.values.marshal(state); err == nil && len(o.discarded) < remembered {
		o.discarded = append(o.discarded, discarded[S]{state, encoded})
	}
}

// checkDiscarded fails if the handler has written through a pointer, a map or a slice of a state that was replaced.
func (o *opened[S]) checkDiscarded() error {
	for _, d := range o.discarded {
		if !o.same(d.state, d.encoded) {
			return Permanent(ringcore.Errorf(wire.ServiceError, "the %T was restored after an inner Update had failed, and the handler has then "+
				"written through a pointer, a map or a slice from before, which would be lost: take those from the state again", o.state))
		}
	}
	return nil
}
