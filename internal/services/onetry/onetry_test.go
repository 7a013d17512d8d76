package onetry

import (
	"reflect"
	"testing"
	"time"
)

func TestParseReadsTheStoredForm(t *testing.T) {
	const head = `m{"tag":"a\",\"try\":b"`
	for described, want := range map[string]Try{
		`{"task":"t","id":"i","attempt":3,"first":"2027-01-01T00:00:00Z"}`:                    {Attempt: 3},
		`{"task":"t","id":",\"gap\":5","attempt":1,"first":"x","group":"g","gap":1000}`:       {Attempt: 1, Group: []byte("g"), Gap: 1000},
		`{"task":"t","id":"i","attempt":2,"first":"x","group":"` + JoinGroup("g", 2e9) + `"}`: {Attempt: 2, Group: []byte("g"), Patience: 2 * time.Second},
	} {
		want.Tag = []byte(`a\",\"try\":b`)
		if got, ok := Parse(Head([]byte(head), []byte(described))); !ok || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %+v, %t", described, got, ok)
		}
	}
	for _, other := range []string{"", head, head + " "} {
		if _, ok := Parse([]byte(other)); ok {
			t.Errorf("%q is taken for a try", other)
		}
	}
}
