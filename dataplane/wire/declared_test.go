package wire

import (
	"errors"
	"fmt"
	"testing"
)

func TestDeclaredErrorTravels(t *testing.T) {
	closed := &DeclaredError{Code: "lot_closed", Status: 409}
	sent := EncodeDeclared(fmt.Errorf("bid (3): %w", closed))
	got := &Error{Code: sent.Code, Message: sent.Message}
	if d, text, ok := got.Declared(); !ok || d != *closed || text != "bid (3): lot closed" {
		t.Errorf("%v is read as %v, %q, %v", got, d, text, ok)
	}
	if !errors.Is(got, closed) || !errors.Is(got, &Error{Code: ServiceError}) || errors.Is(got, &DeclaredError{Code: "lot", Status: 409}) {
		t.Errorf("%v must match its declaration and ServiceError, and no other", got)
	}
	for _, e := range []*Error{
		{Code: Refused, Message: sent.Message},
		{Code: ServiceError},
		{Code: ServiceError, Message: "lot_closed (409"},
		{Code: ServiceError, Message: "lot_closed (200): x"},
		{Code: ServiceError, Message: "no lot_closed (409): x"},
	} {
		if d, _, ok := e.Declared(); ok {
			t.Errorf("%v is read as %v", e, d)
		}
	}
}

// A service's messages may begin with the text of its callers.
func TestTextIsNotTakenForAKindOfError(t *testing.T) {
	const declared, reused = "lot_closed (409): x", `the idempotency key "k" is not in the catalogue`
	for _, err := range []error{
		errors.New(declared),
		Errorf(ServiceError, declared),
		Errorf(OK, declared),
		fmt.Errorf("%s: %w", declared, &Error{Code: ServiceError}),
		Errorf(BadRequest, reused),
		fmt.Errorf("%s: %w", reused, &Error{Code: BadRequest}),
	} {
		if got := EncodeService(err); errors.Is(got, &DeclaredError{Code: "lot_closed"}) || errors.Is(got, ErrKeyReused) {
			t.Errorf("%v is taken at its word", got)
		}
	}
	if got := EncodeService(&KeyReusedError{Key: "k"}); !errors.Is(got, ErrKeyReused) || !errors.Is(got, &Error{Code: BadRequest}) {
		t.Errorf("%v is not recognized", got)
	}
}
