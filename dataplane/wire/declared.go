package wire

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// DeclaredError is an error with a code and an HTTP status that a service's author has chosen. It travels as
// a ServiceError whose message starts with both, so that older nodes and clients pass it on:
// "lot_closed (409): the text of the error".
type DeclaredError struct {
	Code   string // 1 to 64 of a-z, 0-9 and _, a letter first
	Status int    // 400 to 599
}

// Error is the code in words.
func (d *DeclaredError) Error() string { return strings.ReplaceAll(d.Code, "_", " ") }

// Is reports whether target stands for a cancel, and d for the timeout of a workflow's run, which is a kind of cancel.
func (d *DeclaredError) Is(target error) bool {
	want, ok := target.(*DeclaredError)
	return ok && d.Code == "workflow_timeout" && want.Code == "canceled"
}

// Valid reports whether code and status are in their ranges.
func (d *DeclaredError) Valid() bool {
	return d.Status >= 400 && d.Status <= 599 && d.Code != "" && len(d.Code) <= 64 && d.Code[0] >= 'a' &&
		strings.Trim(d.Code, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

// EncodeDeclared returns the Error that err travels as, if it wraps a DeclaredError; else nil.
func EncodeDeclared(err error) *Error {
	d, ok := errors.AsType[*DeclaredError](err)
	if !ok {
		return nil
	}
	return &Error{Code: ServiceError, Message: fmt.Sprintf("%s (%d): %v", d.Code, d.Status, err)}
}

// plainText is put before a message that would be taken for a DeclaredError or a KeyReusedError, and is none. A service's
// messages may begin with the text of its callers.
const plainText = "error: "

// EncodeService returns the error that err, which a service's code has returned, travels as. Without a code of its own,
// it must not be taken for a failure of the node that wraps the same cause, such as a deadline or a full disk.
func EncodeService(err error) error {
	if e := EncodeDeclared(err); e != nil {
		return e
	}
	e, coded := errors.AsType[*Error](err)
	switch {
	case !coded:
		return Errorf(ServiceError, "%s", err.Error())
	case e.Code == OK:
		return Errorf(ServiceError, "%s", e.Message)
	case e.Message == "" && err != error(e): // a wrapped sentinel
		epoch := e.Epoch
		e = Errorf(e.Code, "%s", strings.TrimSuffix(err.Error(), ": "+e.Code.String()))
		e.Epoch = epoch
		err = e
	}
	if _, genuine := errors.AsType[*KeyReusedError](err); e.keyReused() && !genuine {
		return Errorf(e.Code, "%s", plainText+e.Message)
	}
	return err
}

// Declared returns the DeclaredError that e carries, if any, and the text of the error that wrapped it.
func (e *Error) Declared() (d DeclaredError, text string, ok bool) {
	if e.Code != ServiceError {
		return d, "", false
	}
	head, text, _ := strings.Cut(e.Message, "): ")
	code, status, _ := strings.Cut(head, " (")
	if len(status) != 3 || len(head) == len(e.Message) {
		return d, "", false
	}
	d.Code = code
	d.Status, _ = strconv.Atoi(status) // 0 is not valid
	return d, text, d.Valid()
}
