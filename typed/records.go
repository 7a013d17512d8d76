package typed

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
)

// Records reads and writes a partition's records as values of type T. Its zero value uses JSON, unless T implements
// [Stored].
//
// Pass tx.Key() as the key to Get and Put. A record is stored in the partition of the command that writes it, whatever
// the record's key. So if a command on "ann" puts a record under "bob", commands on "bob" may not see it, and the
// cluster's status warns. To change another key, use [Command.Send]. For many values under one key, use a [Map].
//
// A stored value may have fields that T lacks, for example because a newer release wrote it. Those fields are preserved
// when you read the value and put it back under the same key. To erase them, see [Retiring].
// docs/services/rules.md#unknown-fields has the rules.
type Records[T any] struct{ Codec Codec }

// Get reads the value under key; false if there is none or it was deleted.
func (s Records[T]) Get(tx *ringcore.Tx, key []byte) (v T, ok bool, err error) {
	noteGet(tx, key)
	b, ok := tx.Get(key)
	if !ok {
		return v, false, tx.Err()
	}
	v, err = s.decode(tx, key, b)
	return v, err == nil, err
}

// decode reads b, the value under key.
func (s Records[T]) decode(tx *ringcore.Tx, key, b []byte) (v T, err error) {
	err = decodeRecord(tx, storingOf[T](s.Codec), key, b, &v)
	return v, err
}

func decodeRecord(tx *ringcore.Tx, values storing, key, b []byte, into any) error {
	suspect, err := values.shape.Unmarshal(values.codec, b, into)
	if errors.Is(err, jsoncodec.ErrNewer) {
		return err
	}
	if err != nil {
		failure := newUndecodable(reflect.ValueOf(into).Elem().Interface(), err)
		location{key: string(key)}.warn(tx, jsoncodec.UndecodableKind, "", failure.coded.Message+jsoncodec.UndecodableAdvice)
		return inRecord(key, failure)
	}
	if values.isOld(b) {
		values.noteUpgraded(tx, location{key: string(key)}, b)
	}
	if suspect {
		values.noteRead(tx, location{key: string(key)}, b)
	}
	return nil
}

// Put stores v under key, which should be tx.Key(). It fails if v would not survive encoding and decoding. An error
// also fails the Tx, so the command writes nothing even if you ignore the error.
func (s Records[T]) Put(tx *ringcore.Tx, key []byte, v T) error {
	b, err := storingOf[T](s.Codec).encode(tx, location{key: string(key)}, v)
	if err != nil {
		tx.Fail(err)
		return err
	}
	tx.Put(key, b)
	return tx.Err()
}

// Parse decodes a record's value as a T, for coverage queries and merges. It reports an undecodable value as
// corrupt.
func (s Records[T]) Parse(value []byte) (v T, err error) {
	values := storingOf[T](s.Codec)
	_, err = values.shape.Unmarshal(values.codec, value, &v)
	if err != nil && !errors.Is(err, jsoncodec.ErrNewer) {
		return v, newUndecodable(v, err)
	}
	return v, err
}

// undecodable is the error of a record that is intact, and not of the expected type.
type undecodable struct{ coded *ringcore.Error }

func newUndecodable(v any, why error) undecodable {
	return undecodable{ringcore.Errorf(ringcore.CodeCorrupt, "%s%T: %v", fact.Undecodable, v, why)}
}

func (e undecodable) Error() string        { return e.coded.Error() }
func (e undecodable) Unwrap() error        { return e.coded }
func (e undecodable) Is(target error) bool { return target == jsoncodec.ErrUndecodable }

// inRecord adds the record's key to an error of Parse. It returns others as they are.
func inRecord(key []byte, err error) error {
	e, ok := errors.AsType[undecodable](err)
	if !ok {
		return err
	}
	return undecodable{&ringcore.Error{Code: e.coded.Code, Message: fmt.Sprintf("%s, in the record %.200q", e.coded.Message, key)}}
}
