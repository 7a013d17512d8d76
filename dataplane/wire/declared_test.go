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
